/** The part of the interface of standardschema.dev, version 1, that Quoin uses: Zod, Valibot, ArkType and others have it. */
import type { SchemaIssue } from '../../base/errors.js';

export interface StandardSchema<Input = unknown, Output = Input> {
  readonly '~standard': {
    readonly version: 1;
    readonly vendor: string;
    validate(value: unknown): SchemaOutcome<Output> | Promise<SchemaOutcome<Output>>;
    /** Exists for the compiler alone. */
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

export type SchemaOutcome<Output> =
  { readonly value: Output; readonly issues?: undefined } | { readonly issues: readonly SchemaIssue[] };

function formatIssue({ message, path = [] }: SchemaIssue): string {
  const keys = path.map((part) => String(typeof part === 'object' ? part.key : part));
  return keys.length === 0 ? message : `${keys.join('.')}: ${message}`;
}

export function formatSchemaIssues(issues: readonly SchemaIssue[]): string {
  return issues.map(formatIssue).join('; ');
}
