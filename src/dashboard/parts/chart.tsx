/**
 * A line for each series over the last hour, or since the cluster started. The caption shows the values under the pointer, or
 * else the latest ones.
 */
import { signal, useSignal } from '@preact/signals';
import { useEffect, useRef } from 'preact/hooks';
import uPlot from 'uplot';
import 'uplot/dist/uPlot.min.css';

export interface Series {
  readonly name: string;
  readonly values: readonly (number | null)[];
  /** The main series has the accent colour. */
  readonly colour: 'accent' | 'ink' | 'bad';
}

interface ChartProps {
  readonly title: string;
  readonly series: readonly Series[];
  readonly fromMs: number;
  readonly stepMs: number;
  readonly format: (value: number | null | undefined) => string;
}

const HEIGHT = 160;
/** A longer series is averaged down to this many points, because more would be noise. */
const MAX_POINTS = 180;
/** The time axis of a new cluster is at least this long. */
const MIN_SPAN_SECONDS = 60;
const TICK_SPACE = 34;

const darkness = matchMedia('(prefers-color-scheme: dark)');
/** Charts are drawn on a canvas, which does not follow changes of the colour scheme by itself. */
const isDark = signal(darkness.matches);
darkness.addEventListener('change', () => {
  isDark.value = darkness.matches;
});

const readThemeColour = (name: string): string =>
  getComputedStyle(document.documentElement).getPropertyValue(`--${name}`).trim();

const formatTime = (seconds: number, hasSeconds: boolean): string =>
  new Date(seconds * 1000).toLocaleTimeString([], { timeStyle: hasSeconds ? 'medium' : 'short' });

function mean(values: readonly (number | null)[]): number | null {
  const known = values.filter((value) => value !== null);
  return known.length === 0 ? null : known.reduce((sum, value) => sum + value, 0) / known.length;
}

/** Averages steps into points. The groups of steps are aligned to absolute time, so that lines scroll and do not flicker. */
function toPlotData({ series, fromMs, stepMs }: ChartProps): [number[], ...(number | null)[][]] {
  const length = series[0]?.values.length ?? 0;
  const stepsPerPoint = Math.max(1, Math.ceil(length / MAX_POINTS));
  const first = (stepsPerPoint - (Math.round(fromMs / stepMs) % stepsPerPoint)) % stepsPerPoint;
  const startIndexes: number[] = [];
  for (let startIndex = first; startIndex + stepsPerPoint <= length; startIndex += stepsPerPoint)
    startIndexes.push(startIndex);
  return [
    startIndexes.map((startIndex) => (fromMs + startIndex * stepMs) / 1000),
    ...series.map(({ values }) =>
      startIndexes.map((startIndex) => mean(values.slice(startIndex, startIndex + stepsPerPoint))),
    ),
  ];
}

function optionsFor(
  { series, format }: ChartProps,
  width: number,
  onMove: (index: number | undefined) => void,
): uPlot.Options {
  const font = '11px system-ui, sans-serif';
  const axis = { stroke: readThemeColour('muted'), font, ticks: { show: false } };
  return {
    width,
    height: HEIGHT,
    legend: { show: false },
    padding: [8, 30, 0, 0],
    cursor: { y: false, drag: { x: false, y: false }, points: { size: 7 } },
    scales: {
      x: { range: (_, min, max) => [Math.min(min, max - MIN_SPAN_SECONDS), max] },
      y: { range: (_, __, max) => [0, Math.max(1, (max ?? 0) * 1.1)] },
    },
    axes: [
      {
        ...axis,
        size: 26,
        grid: { show: false },
        values: (_, times) =>
          times.map((time) =>
            formatTime(
              time,
              times.some((one) => one % 60 !== 0),
            ),
          ),
        space: 90,
      },
      {
        ...axis,
        size: 52,
        space: TICK_SPACE,
        grid: { stroke: readThemeColour('line'), width: 1 },
        values: (_, values) => values.map((value) => format(value)),
      },
    ],
    series: [
      {},
      ...series.map(({ colour }) => ({
        stroke: readThemeColour(colour),
        width: 1.5,
        // A single point makes no line.
        points: { show: ({ data }: uPlot) => data[0].length === 1 },
        spanGaps: true,
        ...(colour === 'accent' ? { fill: readThemeColour('accent-soft') } : {}),
      })),
    ],
    hooks: { setCursor: [({ cursor }) => onMove(cursor.idx ?? undefined)] },
  };
}

export function Chart(props: ChartProps) {
  const { title, series, format } = props;
  const container = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | undefined>(undefined);
  const pointed = useSignal<number | undefined>(undefined);
  const dark = isDark.value;

  // The plot is recreated when the colour scheme or the number of series changes. New data only updates it.
  useEffect(() => {
    const element = container.current;
    if (element === null) return;
    const made = new uPlot(
      optionsFor(props, element.clientWidth, (index) => {
        pointed.value = index;
      }),
      toPlotData(props),
      element,
    );
    plot.current = made;
    const observer = new ResizeObserver(() => made.setSize({ width: element.clientWidth, height: HEIGHT }));
    observer.observe(element);
    return () => {
      observer.disconnect();
      made.destroy();
    };
  }, [dark, series.length]);

  useEffect(() => plot.current?.setData(toPlotData(props)));

  const [times, ...lines] = toPlotData(props);
  const shown = Math.min(pointed.value ?? times.length, times.length - 1);
  return (
    <figure class="card chart">
      <figcaption>
        <h2>{title}</h2>
        <span class="muted">{pointed.value === undefined ? 'now' : formatTime(times[shown] ?? 0, true)}</span>
        <ul>
          {series.map(({ name, colour }, index) => (
            <li key={name} class={colour}>
              {name} <strong>{format(lines[index]?.[shown])}</strong>
            </li>
          ))}
        </ul>
      </figcaption>
      <div ref={container} aria-hidden="true" />
    </figure>
  );
}
