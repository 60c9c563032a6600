/**
 * Preloaded into a node (`NODE_OPTIONS=--require`): its wall clock differs from the machine's by as many milliseconds as the file
 * `QUOIN_TEST_CLOCK` says.
 */
const { readFileSync } = require('node:fs');

const READ_EVERY_MS = 20;
const now = Date.now;
let aheadMs = 0;

function read() {
  aheadMs = Number(readFileSync(process.env.QUOIN_TEST_CLOCK, 'utf8')) || 0;
}

read();
setInterval(read, READ_EVERY_MS).unref();
Date.now = () => now() + aheadMs;
