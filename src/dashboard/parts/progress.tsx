/** A labelled progress bar. */
interface ProgressProps {
  readonly label: string;
  /** From 0 to 1, or undefined if the operation has no end or its total is unknown. */
  readonly share: number | undefined;
  readonly detail: string;
}

export function ProgressBar({ label, share, detail }: ProgressProps) {
  return (
    <div class="progress">
      <div>
        <span>{label}</span>
        <span class="muted">{detail}</span>
      </div>
      <progress aria-label={label} value={share} max={1} />
    </div>
  );
}
