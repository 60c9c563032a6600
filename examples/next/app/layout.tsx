import type { ReactNode } from 'react';
import './globals.css';

export const metadata = { title: 'Guests' };

export default function Layout({ children }: { readonly children: ReactNode }) {
  return (
    <html lang="en">
      <body className="mx-auto max-w-md p-8">{children}</body>
    </html>
  );
}
