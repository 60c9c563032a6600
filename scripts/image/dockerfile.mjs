/** Reads a Dockerfile, as far as `deploy/docker/Dockerfile` uses the language. Anything else is refused, so that no step is skipped unnoticed. */
import { readFileSync } from 'node:fs';
import { SetupError } from '../ensure.mjs';

const INSTRUCTIONS = new Set(['WORKDIR', 'COPY', 'RUN', 'USER', 'VOLUME', 'EXPOSE', 'ENTRYPOINT', 'CMD']);

function linesOf(path) {
  return readFileSync(path, 'utf8')
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line !== '' && !line.startsWith('#'));
}

/** Returns the stages in order: `{ name, suite, steps: [{ instruction, argument }] }`. `suite` is the Debian release of the base image. */
export function readStages(path) {
  const stages = [];
  for (const line of linesOf(path)) {
    const [, suite, name] = /^FROM node:\d+-(\w+)-slim(?: AS (\w+))?$/.exec(line) ?? [];
    const [, instruction, argument] = /^([A-Z]+) (.*[^\\])$/.exec(line) ?? [];
    if (suite !== undefined) stages.push({ name: name ?? String(stages.length), suite, steps: [] });
    else if (INSTRUCTIONS.has(instruction) && stages.length > 0)
      stages.at(-1).steps.push({ instruction, argument });
    else throw new SetupError(`${path}: this script cannot carry out "${line}"`);
  }
  return stages;
}

/** Returns the paths that the build does not see, relative to the checkout. */
export function readIgnored(dockerfilePath) {
  const path = `${dockerfilePath}.dockerignore`;
  const lines = linesOf(path);
  const pattern = lines.find((line) => /[*?![]/.test(line));
  if (pattern !== undefined) throw new SetupError(`${path}: this script cannot match "${pattern}"`);
  return new Set(lines);
}
