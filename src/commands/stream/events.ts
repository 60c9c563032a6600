/**
 * Changes of streams whose keyspace events do not follow from the command's name. The command notes one of these numbers in place of its id
 * (`KeySpace.commandId`). They are stored in histories, so no command may have an id from 400 to 419.
 */
export const STREAM_CHANGE = {
  addAndTrim: 400,
  create: 401,
  setid: 402,
  destroy: 403,
  createconsumer: 404,
  delconsumer: 405,
} as const;

export const STREAM_EVENTS: ReadonlyMap<number, readonly string[]> = new Map(
  Object.entries(STREAM_CHANGE).map(([name, number]) => [
    number,
    number === STREAM_CHANGE.addAndTrim ? ['xadd', 'xtrim'] : [`xgroup-${name}`],
  ]),
);
