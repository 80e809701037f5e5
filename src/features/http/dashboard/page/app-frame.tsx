/** The frame around every view: navigation, server status and the current user. */
import { useEffect, useState } from 'preact/hooks';
import { ConsoleView } from './console-view.tsx';
import { HotSpots } from './hot-spots.tsx';
import { KeyBrowser } from './key-browser.tsx';
import type { LiveState } from './live-stats.ts';
import type { Session } from './login-session.ts';
import { useObserved } from './observable.ts';
import { Overview } from './overview.tsx';
import { CommandError } from './server-api.ts';
import { ThemeChoice } from './theme-choice.tsx';
import { shortDuration } from './units.ts';
import { addressOf, type Route, type View, watchRoute } from './view-route.ts';

/** The icon paths use a 24 x 24 view box. */
const TABS: readonly { view: View; name: string; icon: string }[] = [
  { view: 'overview', name: 'Overview', icon: 'M3 13h4l3-8 4 14 3-6h4' },
  {
    view: 'hot-spots',
    name: 'Hot spots',
    icon: 'M12 3c1 4 6 6 6 11a6 6 0 0 1-12 0c0-2 1-3 2-4 0 2 1 3 2 3 1-3 0-6 2-10z',
  },
  { view: 'keys', name: 'Keys', icon: 'M4 6h16M4 12h16M4 18h10' },
  { view: 'console', name: 'Console', icon: 'M4 6l6 6-6 6M12 18h8' },
];

interface AppFrameProps {
  readonly session: Session;
  readonly onSignOut: () => void;
}

export function AppFrame({ session, onSignOut }: AppFrameProps) {
  const [routes] = useState(watchRoute);
  const route = useObserved(routes);
  const state = useObserved(session.live.state);
  useEffect(() => {
    document.title = `${TABS.find(({ view }) => view === route.view)?.name} – Skein`;
  }, [route.view]);
  return (
    <>
      <header class="bar">
        <a class="brand" href="#/overview">
          <img src="icon.svg" alt="" width="26" height="26" />
          Skein
        </a>
        <nav aria-label="Views">
          {TABS.map(({ view, name, icon }) => (
            <a
              key={view}
              href={addressOf({ view, db: 0, key: null })}
              aria-current={view === route.view ? 'page' : undefined}
            >
              <svg viewBox="0 0 24 24" aria-hidden="true">
                <path d={icon} />
              </svg>
              {name}
            </a>
          ))}
        </nav>
        <ServerState state={state} />
        <ThemeChoice />
        <span class="user">
          <span class="name">{session.api.login.user}</span>
          <button type="button" onClick={onSignOut}>
            Sign out
          </button>
        </span>
      </header>
      <Failure state={state} view={route.view} />
      <main class={route.view}>
        <h1 class="unseen">{TABS.find(({ view }) => view === route.view)?.name}</h1>
        <CurrentView session={session} route={route} />
      </main>
    </>
  );
}

function CurrentView({ session, route }: { session: Session; route: Route }) {
  if (route.view === 'hot-spots') return <HotSpots session={session} />;
  if (route.view === 'keys') return <KeyBrowser session={session} route={route} />;
  if (route.view === 'console') return <ConsoleView log={session.console} />;
  return <Overview live={session.live} />;
}

function ServerState({ state: { now, failure } }: { state: LiveState }) {
  if (now === null) return <span class="state" />;
  const { info } = now;
  return (
    <span class={failure === null ? 'state' : 'state gone'}>
      <i aria-hidden="true" />
      <span class="version">{info.text('skein_version')}</span>
      <span class="uptime">up {shortDuration(info.number('uptime_in_seconds'))}</span>
    </span>
  );
}

/** Explains why stats or data are missing or stale. A rejected INFO affects only the overview. */
function Failure({ state: { now, failure }, view }: { state: LiveState; view: View }) {
  const isRefusal = failure instanceof CommandError;
  const isShown = failure !== null && (!isRefusal || view === 'overview');
  const applyError = now?.info.text('master_apply_error');
  return (
    <div class="banner" role="status">
      {applyError ? <p>This replica is not ready. Replication has stopped: {applyError}</p> : null}
      {isShown ? <p>{isRefusal ? refusalText(failure) : `${failure.message} Trying again …`}</p> : null}
    </div>
  );
}

function refusalText(error: CommandError): string {
  if (error.isForbidden) return `This user may not see the figures of the server. ${error.message}`;
  return error.message;
}
