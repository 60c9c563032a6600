import type { NextConfig } from 'next';

export default {
  serverExternalPackages: ['quoin'],
  output: 'standalone',
  // Next.js would otherwise take the repository around this example for the project.
  outputFileTracingRoot: import.meta.dirname,
} satisfies NextConfig;
