/** Sends a node's log lines to the application's logger. */
import { isError } from '../base/errors.js';
import type { LogFields, Logger } from '../base/logger.js';
import type { LogLevel } from '../config/types.js';
import type { LogMethod } from './protocol.js';

const METHODS: readonly LogMethod[] = ['trace', 'debug', 'info', 'warn', 'error'];

export type LogSink = (level: LogMethod, fields: LogFields, message: string) => void;

/** Passes lines of level `lowest` and above to `sink`. A field that cannot be sent between threads is converted to text. */
export function workerLogger(lowest: LogLevel, sink: LogSink): Logger {
  const from = lowest === 'silent' ? METHODS.length : METHODS.indexOf(lowest);
  const method = (level: LogMethod) => {
    if (METHODS.indexOf(level) < from) return () => undefined;
    return (fields: LogFields, message: string): void => {
      const plain = Object.entries(fields).map(([name, value]) => [
        name,
        typeof value === 'object' || typeof value === 'function' ? formatField(value) : value,
      ]);
      sink(level, Object.fromEntries(plain) as LogFields, message);
    };
  };
  return {
    trace: method('trace'),
    debug: method('debug'),
    info: method('info'),
    warn: method('warn'),
    error: method('error'),
  };
}

function formatField(value: object | null): string | null {
  if (value === null) return null;
  return isError(value) ? value.message : (JSON.stringify(value) ?? typeof value);
}
