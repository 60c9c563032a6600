/**
 * Writes log lines to stderr, so that stdout stays free for results. `json` is pino's format, for machines. `text` is one
 * readable line with time, level, message and fields. Lines are written synchronously, so that the last lines before a crash are
 * not lost.
 */
import type { LogFields, Logger } from '../base/logger.js';
import { visibleLine } from '../base/visible-text.js';
import type { LogLevel, NodeConfiguration } from '../config/index.js';
import type { Output } from './io.js';

const LEVELS: readonly LogLevel[] = ['trace', 'debug', 'info', 'warn', 'error', 'silent'];

function fieldText(value: unknown): string {
  if (value instanceof Error) return JSON.stringify(value.message);
  if (typeof value === 'string') return /^[\w.:/@-]+$/.test(value) ? value : JSON.stringify(value);
  return JSON.stringify(value) ?? 'undefined';
}

/** Formats one line of the format `text`. */
function textLine(time: Date, level: LogLevel, fields: LogFields, message: string): string {
  const shown = Object.entries(fields).map(([name, value]) => ` ${name}=${fieldText(value)}`);
  return `${time.toISOString()} ${level.toUpperCase().padEnd(5)} ${visibleLine(message + shown.join(''))}\n`;
}

/** Writes lines of this level and above. `prefix` precedes each message. */
export function textLogger(lowest: LogLevel, output: Output, prefix = ''): Logger {
  const writer = (level: LogLevel) => {
    if (LEVELS.indexOf(level) < LEVELS.indexOf(lowest)) return () => undefined;
    return (fields: LogFields, message: string): void => {
      output.write(textLine(new Date(), level, fields, prefix + message));
    };
  };
  return {
    trace: writer('trace'),
    debug: writer('debug'),
    info: writer('info'),
    warn: writer('warn'),
    error: writer('error'),
  };
}

/** Creates the logger of a node that runs in this process. If other nodes share the output, text lines name the node too. */
export async function createLogger(
  configuration: NodeConfiguration,
  output: Output,
  isShared = false,
): Promise<Logger> {
  const { level, format } = configuration.log;
  if (format === 'text') return textLogger(level, output, isShared ? `[${configuration.node.id}] ` : '');
  const { default: pino } = await import('pino');
  const logger: Logger = pino(
    { level, base: { node: configuration.node.id }, timestamp: pino.stdTimeFunctions.isoTime },
    { write: (line: string) => output.write(`${visibleLine(line.trimEnd())}\n`) },
  );
  return logger;
}
