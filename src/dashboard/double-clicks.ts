/**
 * Makes a double click press one button. The first click may put another button under the pointer: the confirmation of a deletion,
 * or the "Retry" of the next job.
 */

/** The buttons of a pager are exempt, because users press them quickly on purpose, and they change no data. */
export function ignoreRepeatedClick(event: MouseEvent): void {
  const button = event.target instanceof Element ? event.target.closest('button') : null;
  if (event.detail < 2 || button === null || button.closest('.pager') !== null) return;
  event.preventDefault();
  event.stopPropagation();
}
