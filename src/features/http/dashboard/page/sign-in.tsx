import { useEffect, useRef, useState } from 'preact/hooks';
import type { Login } from './server-api.ts';

interface SignInProps {
  /** The reason why the last session ended, or ''. */
  readonly failure: string;
  /** Returns the error, or null on success. */
  readonly signIn: (login: Login) => Promise<Error | null>;
}

/** Shows the login form. After a success it stays disabled, so the caller must replace it. */
export function SignIn({ failure, signIn }: SignInProps) {
  const [refusal, setRefusal] = useState(failure);
  const [isBusy, setIsBusy] = useState(false);
  const password = useRef<HTMLInputElement>(null);

  useEffect(() => password.current?.focus(), []);

  const submit = async (event: SubmitEvent) => {
    event.preventDefault();
    const form = new FormData(event.currentTarget as HTMLFormElement);
    setIsBusy(true);
    const error = await signIn({ user: String(form.get('user')), password: String(form.get('password')) });
    if (error === null) return;
    setIsBusy(false);
    setRefusal(error.message);
    password.current?.select();
  };

  return (
    <main class="sign-in">
      <form class="card" onSubmit={submit}>
        <img src="icon.svg" alt="" width="40" height="40" />
        <h1>Sign in to Skein</h1>
        <label>
          User name
          <input
            name="user"
            autocomplete="username"
            autocapitalize="off"
            spellcheck={false}
            defaultValue="default"
            required
          />
        </label>
        <label>
          Password
          <input
            name="password"
            type="password"
            autocomplete="current-password"
            ref={password}
            aria-describedby="refusal"
          />
        </label>
        <p id="refusal" class="problem" role="alert">
          {refusal}
        </p>
        <button type="submit" class="main" disabled={isBusy}>
          Sign in
        </button>
        <p class="quiet">Use the same ACL user and password as for Redis clients.</p>
      </form>
    </main>
  );
}
