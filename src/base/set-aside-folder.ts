/** The folder of a data directory with the backup files of keys that the node has given up. It outlives the node's other data. */
export const SET_ASIDE_FOLDER = 'set-aside';
