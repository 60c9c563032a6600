/** The only part of `config` that an application's thread loads. A dynamic import of the whole would bring the YAML parser too. */
export { checkConfiguration } from '../config/index.js';
