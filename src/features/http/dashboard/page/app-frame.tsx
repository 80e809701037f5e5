/** The frame around every view: navigation, server status and the current user. */
import { useEffect, useState } from 'preact/hooks';
import { type Diagnosis, statusHeadline } from '../../../../diagnosis/diagnose.ts';
import { ClientsView } from './clients-view.tsx';
import { ConsoleView } from './console/console-view.tsx';
import { HotSpots } from './hot-spots/hot-spots.tsx';
import { KeyBrowser } from './keys/key-browser.tsx';
import type { LiveState } from './live-stats.ts';
import type { Session } from './login-session.ts';
import { Overview } from './overview/overview.tsx';
import { type PermittedCommands, PermittedContext } from './permitted-commands.ts';
import { SearchView } from './search/search-view.tsx';
import { CommandError, type NotReady } from './server-api.ts';
import type { InfoFields } from './server-snapshot.ts';
import { ThemeChoice } from './theme-choice.tsx';
import { TopologyView } from './topology/topology-view.tsx';
import { shortDuration } from './units.ts';
import { addressOf, type Route, type View, watchRoute } from './view-route.ts';

interface Tab {
  readonly view: View;
  readonly name: string;
  /** The view is offered to a user who may run one of these commands, and to every user if there are none. */
  readonly commands: readonly string[];
  /** An SVG path in a 24 x 24 view box. */
  readonly icon: string;
}

const TABS: readonly Tab[] = [
  { view: 'overview', name: 'Overview', commands: ['info'], icon: 'M3 13h4l3-8 4 14 3-6h4' },
  {
    view: 'topology',
    name: 'Topology',
    commands: ['info'],
    icon: 'M9 3h6v5H9zM3 16h6v5H3zM15 16h6v5h-6zM12 8v4M6 16v-4h12v4',
  },
  {
    view: 'clients',
    name: 'Clients',
    commands: ['client|list'],
    icon: 'M9 3v5M15 3v5M6 8h12v3a6 6 0 0 1-12 0zM12 17v4',
  },
  {
    view: 'hot-spots',
    name: 'Hot spots',
    commands: ['hotkeys|get', 'slowlog|get', 'scan'],
    icon: 'M12 3c1 4 6 6 6 11a6 6 0 0 1-12 0c0-2 1-3 2-4 0 2 1 3 2 3 1-3 0-6 2-10z',
  },
  { view: 'keys', name: 'Keys', commands: ['scan'], icon: 'M4 6h16M4 12h16M4 18h10' },
  {
    view: 'search',
    name: 'Search',
    commands: ['ft._list', 'ft.info'],
    icon: 'M4 10a6 6 0 1 0 12 0 6 6 0 1 0-12 0M15 15l5 5',
  },
  { view: 'console', name: 'Console', commands: [], icon: 'M4 6l6 6-6 6M12 18h8' },
];

function permittedTabs(permitted: PermittedCommands): Tab[] {
  return TABS.filter(({ commands }) => commands.length === 0 || commands.some((name) => permitted.has(name)));
}

/** Returns `route` if its view is among `tabs`, and otherwise the most useful view that is. */
function permittedRoute(route: Route, tabs: readonly Tab[]): Route {
  const isOffered = (view: View) => tabs.some((tab) => tab.view === view);
  if (isOffered(route.view)) return route;
  return { view: (['overview', 'keys'] as const).find(isOffered) ?? 'console', db: 0, key: null };
}

interface AppFrameProps {
  readonly session: Session;
  readonly onSignOut: () => void;
}

/** Shows the view selected by the URL fragment if the user may use it, and keeps the document title up to date. */
export function AppFrame({ session, onSignOut }: AppFrameProps) {
  const [routes] = useState(watchRoute);
  const tabs = permittedTabs(session.permitted);
  const route = permittedRoute(routes.value, tabs);
  const state = session.live.state.value;
  const reasons = session.live.reasons.value;
  const isReady = reasons.length === 0;
  useEffect(() => {
    document.title = `${isReady ? '' : 'Not ready – '}${TABS.find(({ view }) => view === route.view)?.name} – Skein`;
  }, [route.view, isReady]);
  return (
    <>
      <header class="bar">
        <a class="brand" href="#/overview">
          <img src="icon.svg" alt="" width="26" height="26" />
          Skein
        </a>
        <nav aria-label="Views">
          {tabs.map(({ view, name, icon }) => (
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
        <ServerState state={state} isReady={isReady} diagnosis={session.live.diagnosis.value} />
        <ThemeChoice />
        <span class="user">
          <span class="name">{session.api.login.user || 'default'}</span>
          <button type="button" onClick={onSignOut}>
            Sign out
          </button>
        </span>
      </header>
      <Banners state={state} reasons={reasons} />
      <main class={route.view}>
        <h1 class="unseen">{TABS.find(({ view }) => view === route.view)?.name}</h1>
        <PermittedContext.Provider value={session.permitted}>
          <CurrentView session={session} route={route} />
        </PermittedContext.Provider>
      </main>
    </>
  );
}

function CurrentView({ session, route }: { session: Session; route: Route }) {
  if (route.view === 'topology') return <TopologyView session={session} />;
  if (route.view === 'clients') return <ClientsView api={session.api} />;
  if (route.view === 'hot-spots') return <HotSpots session={session} />;
  if (route.view === 'keys') return <KeyBrowser session={session} route={route} />;
  if (route.view === 'search') return <SearchView api={session.api} chosen={route.key} />;
  if (route.view === 'console') return <ConsoleView log={session.console} />;
  return <Overview live={session.live} api={session.api} />;
}

interface ServerStateProps {
  readonly state: LiveState;
  readonly isReady: boolean;
  readonly diagnosis: Diagnosis | null;
}

const STATUS_CLASSES = { 'no-known-problem': 'state', warning: 'state degraded', critical: 'state critical' } as const;

function ServerState({ state: { now, failure }, isReady, diagnosis }: ServerStateProps) {
  if (now === null) return <span class="state" />;
  const { info } = now;
  const readyClass = STATUS_CLASSES[diagnosis?.status ?? 'no-known-problem'];
  return (
    <span
      class={failure === null && isReady ? readyClass : 'state gone'}
      title={diagnosis ? statusHeadline(diagnosis) : undefined}
    >
      <i aria-hidden="true" />
      <span class="version">{info.text('skein_version')}</span>
      <span class="uptime">up {shortDuration(info.number('uptime_in_seconds'))}</span>
    </span>
  );
}

interface BannersProps {
  readonly state: LiveState;
  readonly reasons: readonly NotReady[];
}

/** Shows why the server is not ready, whether its disk is slow, and why statistics are missing or stale. */
function Banners({ state: { now, failure }, reasons }: BannersProps) {
  return (
    <div class="banner" role="status">
      {reasons.map(({ reason, text }) => (
        <p key={reason} class="not-ready">
          <strong>Not ready</strong> <span class="code">{reason}</span> {text}{' '}
          {reason === 'replica-stopped' ? now?.info.text('master_apply_error') : null}
        </p>
      ))}
      {now !== null && failure === null ? <SlowDiskBanners info={now.info} /> : null}
      {failure === null ? null : <p>{failureText(failure)}</p>}
    </div>
  );
}

function SlowDiskBanners({ info }: { info: InfoFields }) {
  const causes = info.text('disk_slow_causes').split(',').filter(Boolean);
  return (
    <>
      {causes.map((cause) => (
        <p key={cause} class="slow-disk">
          <strong>Slow disk</strong> <span class="code">{cause}</span> {info.text(`disk_slow_${cause}`)}
        </p>
      ))}
    </>
  );
}

function failureText(error: Error): string {
  if (!(error instanceof CommandError)) return `${error.message} Trying again …`;
  if (error.isForbidden) return `This user is not allowed to view server statistics. ${error.message}`;
  return error.message;
}
