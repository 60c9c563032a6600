/**
 * Makes a double click, or a held key, press one button. The first press may put another button in the same place: the confirmation
 * of a deletion, or the "Retry" of the next job.
 */

/** The buttons of a pager are exempt, because users press them quickly on purpose, and they change no data. */
export function ignoreRepeatedPress(event: MouseEvent | KeyboardEvent): void {
  const isRepeated =
    event instanceof KeyboardEvent ? event.repeat && event.key === 'Enter' : event.detail > 1;
  const button = event.target instanceof Element ? event.target.closest('button') : null;
  if (!isRepeated || button === null || button.closest('.pager') !== null) return;
  event.preventDefault();
  event.stopPropagation();
}
