/** The only userdata that scripts can get. */

/** The null pointer, which stands for `null` in JSON and MessagePack. */
export class LuaPointer {
  readonly text = 'userdata: (nil)';
}

export const NULL_POINTER = new LuaPointer();
