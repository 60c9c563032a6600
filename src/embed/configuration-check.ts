/** The only part of `config` that an application's thread loads. A dynamic import of the whole would bring the YAML parser too. */
export { parseBucket } from '../config/buckets.js';
export { buildFromValue } from '../config/parse.js';
export { checkPasswords } from '../config/placeholders.js';
export { withAccessVariables } from '../config/variable-settings.js';
