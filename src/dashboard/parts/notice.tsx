/** A prominent notice, to be read before anything else. */
import type { ComponentChildren } from 'preact';

interface NoticeProps {
  readonly kind: 'bad' | 'warning' | 'calm';
  readonly title: string;
  readonly children?: ComponentChildren;
}

export function Notice({ kind, title, children }: NoticeProps) {
  return (
    <section class={`notice ${kind}`} role={kind === 'bad' ? 'alert' : undefined}>
      <h2>{title}</h2>
      {children}
    </section>
  );
}

/** Renders a text, with the commands between backquotes as code. */
export function WithCommands({ text }: { readonly text: string }) {
  return (
    <>{text.split('`').map((part, index) => (index % 2 === 1 ? <code key={index}>{part}</code> : part))}</>
  );
}
