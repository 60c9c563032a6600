import { revalidatePath } from 'next/cache';
import { connection } from 'next/server';
import { addGuest, Email, guests } from '../lib/guests';

async function submit(form: FormData) {
  'use server';
  await addGuest(Email.parse(form.get('email')));
  revalidatePath('/');
}

export default async function Page() {
  // Without this call, `next build` would render the page once, with the rows of the build's machine.
  await connection();
  const rows = [];
  for await (const { value } of guests.entries({ limit: 100 })) rows.push(value);
  return (
    <main className="space-y-4">
      <h1 className="text-2xl font-semibold">Guests</h1>
      <form action={submit} className="flex gap-2">
        <input name="email" type="email" required aria-label="E-mail" className="grow rounded border px-2" />
        <button type="submit" className="rounded bg-black px-3 py-1 text-white">
          Invite
        </button>
      </form>
      <ul>
        {rows.map(({ email, isInvited }) => (
          <li key={email}>{`${email}: ${isInvited ? 'invited' : 'waiting'}`}</li>
        ))}
      </ul>
    </main>
  );
}
