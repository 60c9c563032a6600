/**
 * Traces for applications that use OpenTelemetry: a span for each call, by its semantic conventions for database clients.
 *
 * An application that traces has registered a tracer provider with `@opentelemetry/api`, which keeps it under a global symbol for
 * all copies of itself. The client looks there instead of importing the package. So nothing is loaded, bundlers have nothing to
 * resolve, and without a provider a call costs one lookup of that symbol.
 */
import { isError, QuoinError } from '../../base/errors.js';
import type { ClientCall } from '../calls/call.js';

/** The parts of OpenTelemetry's API, version 1, that are used here. */
interface Span {
  setAttribute(name: string, value: string): unknown;
  setStatus(status: { readonly code: number; readonly message?: string }): unknown;
  end(): void;
}

interface Tracer {
  /** The active span becomes the parent of the new one. */
  startSpan(
    name: string,
    options: { readonly kind: number; readonly attributes: Readonly<Record<string, string>> },
  ): Span;
}

interface TracerProvider {
  getTracer(name: string): Tracer;
}

interface OpenTelemetry {
  readonly trace?: TracerProvider;
}

const OPEN_TELEMETRY = Symbol.for('opentelemetry.js.api.1');
/** `SpanKind.CLIENT` and `SpanStatusCode.ERROR` */
const CLIENT = 2;
const ERROR = 2;

/** Returns undefined if the application has not registered a tracer provider. */
export function tracerProvider(): TracerProvider | undefined {
  return (globalThis as { readonly [OPEN_TELEMETRY]?: OpenTelemetry })[OPEN_TELEMETRY]?.trace;
}

/** Runs a call within a span, which covers all its attempts. */
export async function runTraced<Result>(
  provider: TracerProvider,
  { operation, bucket }: ClientCall<Result>,
  run: () => Promise<Result>,
): Promise<Result> {
  if (operation === undefined) return await run();
  const span = provider
    .getTracer('quoin')
    .startSpan(bucket === undefined ? operation : `${operation} ${bucket}`, {
      kind: CLIENT,
      attributes: {
        'db.system.name': 'quoin',
        'db.operation.name': operation,
        ...(bucket === undefined ? {} : { 'db.collection.name': bucket }),
      },
    });
  try {
    return await run();
  } catch (error) {
    noteFailure(span, error);
    throw error;
  } finally {
    span.end();
  }
}

function noteFailure(span: Span, error: unknown): void {
  if (error instanceof QuoinError) {
    // Losing a race to another client is an expected outcome, not a span error.
    if (error.code === 'CONDITION_FAILED') return;
    span.setAttribute('db.response.status_code', error.code);
    span.setAttribute('error.type', error.code);
  } else span.setAttribute('error.type', isError(error) ? error.name : typeof error);
  span.setStatus({ code: ERROR, message: isError(error) ? error.message : String(error) });
}
