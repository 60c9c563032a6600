/**
 * Writes `src/embed/node-settings.ts`, the type of the options of `startNode`, from the schema of the configuration file
 * (`npm run build:options`). A test keeps the two equal. `z.input` cannot be used, because the package's types must not need Zod.
 */
import { writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import * as z from 'zod';
import { bucketSchema, configurationSchema } from '../src/config/schema.js';

export const SETTINGS_PATH = fileURLToPath(new URL('../src/embed/node-settings.ts', import.meta.url));

const HEADER = `/** Written by \`npm run build:options\` from \`src/config/schema.ts\`. Do not edit. */
import type { BucketOptions } from '../client/bucket/create-bucket.js';

/** The keys of the configuration file, which \`docs/reference/configuration.md\` explains. Durations need a unit (\`10s\`), and sizes may have one (\`64kb\`). */
`;

/** Returns the type that a program passes. The text forms of numbers, switches and lists are for files and `--set`. */
function render(schema: z.core.$ZodType, indent: string): string {
  if (schema === bucketSchema) return 'BucketOptions';
  if (schema instanceof z.ZodType && schema.description === 'duration') return 'string';
  if (schema instanceof z.ZodOptional || schema instanceof z.ZodDefault || schema instanceof z.ZodPrefault)
    return render(schema.unwrap(), indent);
  if (schema instanceof z.ZodPipe)
    return render(schema.in instanceof z.ZodTransform ? schema.out : schema.in, indent);
  if (schema instanceof z.ZodObject) return renderObject(schema.shape, indent);
  if (schema instanceof z.ZodArray) {
    const item = render(schema.element, indent);
    return `readonly ${item.includes('|') && !item.startsWith('{') ? `(${item})` : item}[]`;
  }
  if (schema instanceof z.ZodUnion) return schema.options.map((option) => render(option, indent)).join(' | ');
  if (schema instanceof z.ZodEnum) return schema.options.map((word) => `'${word}'`).join(' | ');
  if (schema instanceof z.ZodString) return 'string';
  if (schema instanceof z.ZodNumber) return 'number';
  if (schema instanceof z.ZodBoolean) return 'boolean';
  throw new Error(`no type is known for a schema of the kind ${schema._zod.def.type}`);
}

function renderObject(shape: z.core.$ZodShape, indent: string): string {
  const inner = `${indent}  `;
  const members = Object.entries(shape).map(([key, schema]) => {
    const type = render(schema, inner);
    if (!z.safeParse(schema, undefined).success) return `${inner}readonly ${key}: ${type};\n`;
    // A value may come from an environment variable that is not set.
    return `${inner}readonly ${key}?: ${type}${type.includes('{') ? '' : ' | undefined'};\n`;
  });
  return `{\n${members.join('')}${indent}}`;
}

export function renderSettings(): string {
  return `${HEADER}export interface NodeSettings ${renderObject(configurationSchema.shape, '')}\n`;
}

if (process.argv[1] === fileURLToPath(import.meta.url)) writeFileSync(SETTINGS_PATH, renderSettings());
