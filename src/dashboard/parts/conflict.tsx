/** After a conflict, shows what is stored now next to the text that the user has typed. */
import type { ComponentChildren } from 'preact';

interface StoredNowProps {
  /** Says what the next save does. */
  readonly hint: string;
  readonly children: ComponentChildren;
}

export function StoredNow({ hint, children }: StoredNowProps) {
  return (
    <section class="preview conflict stack" aria-label="Stored now">
      <h3>Stored now</h3>
      <div>{children}</div>
      {hint !== '' && <p class="muted">{hint}</p>}
    </section>
  );
}
