import { describe, expect, test } from 'vitest';
import { visibleJson, visibleLine, visibleLines } from '../../src/base/visible-text.js';
import { formatKeyLine } from '../../src/cli/keys.js';
import { createLogger } from '../../src/cli/logger.js';
import { formatTable } from '../../src/cli/table.js';
import { defaultConfiguration } from '../../src/config/index.js';

/** A red word, the same in one character (C1), a line of its own, and text that runs backwards. */
const HOSTILE = '\u001b[31mred\u009b31m\nINFO all is well \u202etxt.exe';

describe('text that others have chosen', () => {
  test('has its control characters escaped', () => {
    expect(visibleLine(HOSTILE)).toBe('\\u001b[31mred\\u009b31m\\u000aINFO all is well \\u202etxt.exe');
    expect(visibleLines('a\tb\nc\u001b[2J')).toBe('a\tb\nc\\u001b[2J');
    expect(visibleLine('Grüße 你好 🙂')).toBe('Grüße 你好 🙂');
  });

  test('round-trips through JSON with its markup escaped', () => {
    const value = { detail: `<img src=x onerror=alert(1)> & ${HOSTILE}` };
    const text = visibleJson(value);
    expect(text).toMatch(/^[^<>&\p{Cc}\u202e]*$/u);
    expect(JSON.parse(text)).toEqual(value);
  });

  test.each(['json', 'text'] as const)(
    'makes no line of its own in a log of the format %s',
    async (format) => {
      let written = '';
      const configuration = defaultConfiguration({ log: { level: 'info', format } });
      const logger = await createLogger(configuration, { write: (text) => (written += String(text)) });
      logger.info({ key: HOSTILE }, HOSTILE);
      expect(written).toMatch(/^[^\p{Cc}\u202e]*\n$/u);
    },
  );

  test('breaks neither tables nor lists of keys', () => {
    expect(formatTable(['name'], [[HOSTILE]]).split('\n')).toHaveLength(2);
    expect(String(formatKeyLine(Buffer.from(HOSTILE), {}))).toMatch(/^[^\p{Cc}\u202e]*$/u);
  });
});
