/** The globals of Node.js that the client needs. `scripts/dashboard.mjs` puts them in the place of the browser's. */
export { Buffer } from 'buffer/index.js';

/** Browsers have `crypto.randomUUID` only with HTTPS or on loopback, but a dashboard is also opened at `http://10.0.0.1`. */
function createUuid(): string {
  const digits = crypto.getRandomValues(new Uint8Array(36));
  return 'xxxxxxxx-xxxx-4xxx-8xxx-xxxxxxxxxxxx'.replace(/x/g, (_, at: number) =>
    (digits[at]! % 16).toString(16),
  );
}

export { createUuid as 'crypto.randomUUID' };
