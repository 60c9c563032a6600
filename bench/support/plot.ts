/** Lines, or bars where x has names, in an SVG that is readable on light and dark pages. */

export type Point = readonly [x: number, y: number, margin?: number];

export interface Line {
  readonly name: string;
  /** The margin is drawn as a line up and down from y. */
  readonly points: readonly Point[];
  /** Draws the line dashed, so that a line underneath stays visible. */
  readonly isDashed?: boolean;
}

export interface Plot {
  /** Says what y is, and in which unit. */
  readonly title: string;
  readonly x: string;
  /** Names of the values 0, 1, 2, ... of x. */
  readonly ticks?: readonly string[];
  readonly lines: readonly Line[];
}

const [WIDTH, HEIGHT, LEFT, RIGHT, TOP, BOTTOM] = [720, 360, 60, 200, 40, 50];
const COLOURS = ['#c2410c', '#2563eb', '#a16207', '#0f766e', '#7e22ce'];
const STEPS_Y = 5;
const MAX_LABELS_X = 15;

/** Rounds up to one significant digit. */
function roundedUp(value: number): number {
  const unit = 10 ** Math.floor(Math.log10(value));
  return Math.ceil(value / unit) * unit;
}

const escapeText = (text: string): string =>
  text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;');

export function plot({ title, x, ticks, lines }: Plot): string {
  const points = lines.flatMap((line) => line.points);
  const xs = [...new Set(points.map(([at]) => at))].sort((left, right) => left - right);
  const [least, most] = [xs[0]!, xs.at(-1)!];
  const top = roundedUp(Math.max(...points.map(([, value, margin = 0]) => value + margin)));
  // Bars are centered on their label's section of the axis.
  const scaleX = (at: number): number =>
    LEFT +
    (ticks === undefined ? (at - least) / (most - least) : (at + 0.5) / ticks.length) *
      (WIDTH - LEFT - RIGHT);
  const scaleY = (value: number): number => HEIGHT - BOTTOM - (value / top) * (HEIGHT - TOP - BOTTOM);
  const text = (left: number, down: number, content: string | number, more = ''): string =>
    `<text x="${left.toFixed(1)}" y="${down.toFixed(1)}" ${more}>${escapeText(String(content))}</text>`;
  const grid = Array.from({ length: STEPS_Y + 1 }, (_, step) => {
    const value = Number(((top * step) / STEPS_Y).toPrecision(3));
    const down = scaleY(value).toFixed(1);
    return `<path d="M${LEFT} ${down}H${WIDTH - RIGHT}" stroke="#8888" />${text(LEFT - 8, scaleY(value) + 4, value, 'text-anchor="end"')}`;
  });
  const labelEvery = ticks === undefined ? Math.ceil(xs.length / MAX_LABELS_X) : 1;
  const marks = xs
    .filter((_, index) => (index + 1) % labelEvery === 0)
    .map((at) => text(scaleX(at), HEIGHT - BOTTOM + 20, ticks?.[at] ?? at, 'text-anchor="middle"'));
  const barWidth = (WIDTH - LEFT - RIGHT) / xs.length / (lines.length + 1);
  const whisker = (middle: number, [, value, margin = 0]: Point): string =>
    margin > 0
      ? `<path d="M${middle.toFixed(1)} ${scaleY(value + margin).toFixed(1)}V${scaleY(Math.max(0, value - margin)).toFixed(1)}" stroke="#888" />`
      : '';
  const bar = (point: Point, rank: number, colour: string): string => {
    const [at, value] = point;
    const left = scaleX(at) + (rank - lines.length / 2) * barWidth;
    return `<rect x="${left.toFixed(1)}" y="${scaleY(value).toFixed(1)}" width="${(barWidth - 2).toFixed(1)}" height="${(scaleY(0) - scaleY(value)).toFixed(1)}" fill="${colour}" />${whisker(left + (barWidth - 2) / 2, point)}`;
  };
  const curves = lines.map((line, rank) => {
    const colour = COLOURS[rank % COLOURS.length]!;
    const label = text(WIDTH - RIGHT + 16, TOP + 16 + rank * 20, line.name, `fill="${colour}"`);
    if (ticks !== undefined) return label + line.points.map((point) => bar(point, rank, colour)).join('');
    const path = line.points
      .map(([at, value]) => `${scaleX(at).toFixed(1)} ${scaleY(value).toFixed(1)}`)
      .join('L');
    const dots = line.points.map(
      (point) =>
        `${whisker(scaleX(point[0]), point)}<circle cx="${scaleX(point[0]).toFixed(1)}" cy="${scaleY(point[1]).toFixed(1)}" r="3" fill="${colour}" />`,
    );
    const dashes = line.isDashed === true ? 'stroke-dasharray="6 6"' : '';
    return `<path d="M${path}" fill="none" stroke="${colour}" stroke-width="2" ${dashes} />${dots.join('')}${label}`;
  });
  return `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${WIDTH} ${HEIGHT}" font-family="sans-serif" font-size="12" fill="#888">
<title>${escapeText(title)}</title>
${text(LEFT, 20, title, 'font-size="14"')}
${text((LEFT + WIDTH - RIGHT) / 2, HEIGHT - 10, x, 'text-anchor="middle"')}
${[...grid, ...marks, ...curves].join('\n')}
</svg>
`;
}
