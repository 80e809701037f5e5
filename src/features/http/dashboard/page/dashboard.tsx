/** The root of the page: it signs in, then shows the views. */
import { render } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { AppFrame } from './app-frame.tsx';
import { forgetLogin, keepLogin, keptLogin } from './kept-login.ts';
import { Session } from './login-session.ts';
import { ConnectionError, type Login, LoginError, ServerApi } from './server-api.ts';
import { SignIn } from './sign-in.tsx';
import { applyTheme } from './theme-choice.tsx';

/** The login that is tried when none is stored. It succeeds if the default user has no password. */
const NO_PASSWORD: Login = { user: 'default', password: '' };

function Dashboard() {
  const [session, setSession] = useState<Session | null>(null);
  const [isTrying, setIsTrying] = useState(true);
  const [failure, setFailure] = useState('');

  /** Returns the error, or null on success. */
  const signIn = async (login: Login): Promise<Error | null> => {
    const api = new ServerApi(login);
    try {
      await api.runAll([['PING']]);
    } catch (error) {
      if (error instanceof LoginError || error instanceof ConnectionError) return error;
    }
    keepLogin(login);
    setFailure('');
    setSession(new Session(api, (error) => leave(error.message)));
    return null;
  };
  const leave = (reason: string) => {
    forgetLogin();
    setFailure(reason);
    setSession((current) => {
      current?.end();
      return null;
    });
  };

  // Try to sign in once, when the page loads.
  useEffect(() => {
    void signIn(keptLogin() ?? NO_PASSWORD).then((error) => {
      if (error instanceof ConnectionError) setFailure(error.message);
      setIsTrying(false);
    });
  }, []);

  if (session !== null) return <AppFrame session={session} onSignOut={() => leave('')} />;
  return isTrying ? null : <SignIn failure={failure} signIn={signIn} />;
}

applyTheme();
render(<Dashboard />, document.body);
