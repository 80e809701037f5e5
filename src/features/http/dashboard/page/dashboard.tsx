/** The root of the page: it signs in, then shows the views. */
import { render } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { AppFrame } from './app-frame.tsx';
import { forgetLogin, keepLogin, keptLogin } from './kept-login.ts';
import { Session } from './login-session.ts';
import { PermittedCommands } from './permitted-commands.ts';
import { CommandError, ConnectionError, type Login, ServerApi } from './server-api.ts';
import { SignIn } from './sign-in.tsx';
import { applyTheme } from './theme-choice.tsx';

/** The login that is tried when none is stored. Unlike an empty password, it adds nothing to ACL LOG if it fails. */
const NO_CREDENTIALS: Login = { user: '', password: '' };

function Dashboard() {
  const [session, setSession] = useState<Session | null>(null);
  const [isTrying, setIsTrying] = useState(true);
  const [failure, setFailure] = useState('');

  /** Returns the error, or null on success. */
  const signIn = async (login: Login): Promise<Error | null> => {
    const api = new ServerApi(login);
    const permitted = new PermittedCommands(api);
    try {
      await permitted.refresh();
    } catch (error) {
      // A server that refuses the request may still report why it is not ready. The frame then shows both.
      if (!(error instanceof CommandError)) return error as Error;
    }
    keepLogin(login);
    setFailure('');
    setSession(new Session(api, permitted, (error) => leave(error.message)));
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
    void signIn(keptLogin() ?? NO_CREDENTIALS).then((error) => {
      if (error instanceof ConnectionError) setFailure(error.message);
      setIsTrying(false);
    });
  }, []);

  if (session !== null) return <AppFrame session={session} onSignOut={() => leave('')} />;
  return isTrying ? null : <SignIn failure={failure} signIn={signIn} />;
}

applyTheme();
render(<Dashboard />, document.body);
