/** The part of the interface of standardschema.dev, version 1, that Quoin uses: Zod, Valibot, ArkType and others have it. */

export interface StandardSchema<Input = unknown, Output = Input> {
  readonly '~standard': {
    readonly version: 1;
    readonly vendor: string;
    validate(value: unknown): Outcome<Output> | Promise<Outcome<Output>>;
    /** Exists for the compiler alone. */
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

type Outcome<Output> =
  | { readonly value: Output; readonly issues?: undefined }
  | { readonly issues: readonly Issue[] };

interface Issue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

function formatIssue({ message, path = [] }: Issue): string {
  const keys = path.map((part) => String(typeof part === 'object' ? part.key : part));
  return keys.length === 0 ? message : `${keys.join('.')}: ${message}`;
}

/** Returns the schema's output for a value. If validation fails, throws the error that `createError` builds from the issues. */
export async function validated<Output>(
  schema: StandardSchema<unknown, Output>,
  value: unknown,
  createError: (issues: string) => Error,
): Promise<Output> {
  const outcome = await schema['~standard'].validate(value);
  if (outcome.issues === undefined) return outcome.value;
  throw createError(outcome.issues.map(formatIssue).join('; '));
}
