/** A bucket holds this key while a restore into it is incomplete. */
export const RESTORE_MARK_KEY = 'quoin:restoring';
