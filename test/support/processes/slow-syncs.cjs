/**
 * Loaded into a node with `NODE_OPTIONS=--require`: each sync takes 2 to 20 ms longer, as on a network disk, or `SYNC_DELAY_MS`.
 * It does not reach the syncs that LMDB and RocksDB make in native code.
 */
const fs = require('node:fs');
const { syncBuiltinESMExports } = require('node:module');
const { setTimeout: delay } = require('node:timers/promises');

const drawDelayMs = () => Number(process.env.SYNC_DELAY_MS ?? 2 + 18 * Math.random());
const neverNotified = new Int32Array(new SharedArrayBuffer(4));

for (const name of ['fsync', 'fdatasync']) {
  const [inBackground, blocking] = [fs[name], fs[`${name}Sync`]];
  fs[name] = (descriptor, callback) =>
    inBackground(descriptor, (error) => setTimeout(callback, drawDelayMs(), error));
  fs[`${name}Sync`] = (descriptor) => {
    blocking(descriptor);
    Atomics.wait(neverNotified, 0, 0, drawDelayMs());
  };
}

const { open } = fs.promises;
fs.promises.open = async (...args) => {
  const file = await open(...args);
  for (const name of ['sync', 'datasync']) {
    const sync = file[name].bind(file);
    file[name] = () => sync().then(() => delay(drawDelayMs()));
  }
  return file;
};
syncBuiltinESMExports();
