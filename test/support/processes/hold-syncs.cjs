/**
 * Loaded into a node with `NODE_OPTIONS=--require`: while the file that HOLD_SYNCS names exists, no `fdatasync` in the background ends, as on a
 * disk that hangs.
 */
const fs = require('node:fs');
const { syncBuiltinESMExports } = require('node:module');

const { fdatasync } = fs;

fs.fdatasync = (descriptor, callback) => {
  if (fs.existsSync(process.env.HOLD_SYNCS)) setTimeout(fs.fdatasync, 20, descriptor, callback);
  else fdatasync(descriptor, callback);
};
syncBuiltinESMExports();
