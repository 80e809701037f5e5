/**
 * `createServer` with a journal: the first opener of the directory owns the data, and the others join it. The openers
 * in one thread share one server, because an owner in the caller's own thread could not answer a synchronous call.
 */
import type { Duplex } from 'node:stream';
import type { SettingValue } from '../../config/settings-codec.ts';
import type { LoadedSettings } from '../../config/settings-parser.ts';
import { fromByteString } from '../../config/settings-words.ts';
import { SKEIN_VERSION } from '../../config/version.ts';
import { type FileLock, fileIdentity } from '../../env/file-lock.ts';
import type { Db } from '../db/db-api.ts';
import { serverClosed, skeinError } from '../errors.ts';
import type { ServerClock, ServerOptions, ServerSnapshot, SharedServer, SkeinServer } from '../program-api.ts';
import { lockOwnership, type Place } from './door-path.ts';
import { joinOwner, proposeSettings, warnOfOption } from './joined-server.ts';
import { explicitSettings } from './shared-settings.ts';

/** A server of this thread, and how many have it open. */
interface Opened {
  readonly options: ServerOptions;
  /** The settings that the openers of this thread have named. */
  readonly settings: Map<string, SettingValue>;
  /** It is null if the server has joined another. */
  readonly lock: FileLock | null;
  readonly server: Promise<SkeinServer>;
  /** Resolves when the server has ended or has failed to start, and its lock is free. */
  readonly ended: Promise<void>;
  users: number;
}

/** Bundlers such as that of Next.js put several copies of this module into one thread, and they must all meet. */
const OPENED = Symbol.for(`skein-server ${SKEIN_VERSION} directories`);

/** Returns the journal of these settings, or null if a next owner could not go on from the files. */
export function placeOf({ values }: LoadedSettings): Place | null {
  if (values.get('appendonly') !== 1 || values.get('replicaof') !== '') return null;
  const [dir, name] = (['dir', 'appenddirname'] as const).map((one) => fromByteString(values.get(one) as string));
  return { dir, name };
}

/** Opens a place. `startOwner` starts a server with a door, while this thread holds the lock. */
export async function openDirectory(
  place: Place,
  loaded: LoadedSettings,
  options: ServerOptions,
  startOwner: () => Promise<SkeinServer>,
): Promise<SkeinServer> {
  const all = ((globalThis as { [OPENED]?: Map<string, Opened> })[OPENED] ??= new Map());
  const key = `${fileIdentity(place.dir)}/${place.name}`;
  while (all.get(key)?.users === 0) await all.get(key)!.ended;
  const settings = explicitSettings(loaded);
  let opened = all.get(key);
  if (opened === undefined) {
    const lock = lockOwnership(place);
    const server = lock === null ? joinOwner(place, settings, options) : startOwner();
    const release = (): void => {
      if (all.get(key)?.server === server) all.delete(key);
      lock?.release();
    };
    const ended = server.then(({ closed }) => closed).then(release, release);
    all.set(key, (opened = { options, settings: new Map(settings), lock, server, ended, users: 0 }));
  } else checkLaterOpener(place, opened, options);
  opened.users++;
  let server: OpenServer | undefined;
  try {
    server = new OpenServer(await opened.server, opened);
    if (settings.some(([name, value]) => opened.settings.get(name) !== value))
      await proposeSettings(place, settings, options);
    for (const [name, value] of settings) opened.settings.set(name, value);
    return server;
  } catch (error) {
    await (server?.close() ?? opened.ended);
    throw error;
  }
}

/** Checks the options that are not settings, which only the first opener of a thread can choose. */
function checkLaterOpener({ dir }: Place, first: Opened, options: ServerOptions): void {
  const refusal = (text: string): Error => skeinError('SKEIN_START_FAILED', `${dir} cannot be opened: ${text}`);
  if (first.lock?.isLost() === true) throw refusal('its files were removed, but this thread still has it open');
  if (options.clock === 'fake-timers' && first.options.clock !== 'fake-timers')
    throw refusal("this thread has it open without the option clock: 'fake-timers'");
  if (options.ownThread === true && first.options.ownThread !== true)
    warnOfOption(`${dir}: this thread has it open without ownThread, and the server stays in this thread`);
  if (options.port !== false && !options.port && first.options.port === false)
    warnOfOption(`${dir}: this thread has it open with port: false, and the server gets no free port`);
}

/** What one opener has of its thread's server. The server ends when the last of them closes. */
class OpenServer implements SkeinServer {
  readonly closed: Promise<void>;
  readonly replica = null;
  readonly #server: SkeinServer;
  readonly #opened: Opened;
  readonly #left = Promise.withResolvers<void>();
  #closing: Promise<void> | null = null;

  constructor(server: SkeinServer, opened: Opened) {
    this.#server = server;
    this.#opened = opened;
    this.closed = Promise.race([opened.ended.then(() => server.closed), this.#left.promise]);
  }

  get url(): string {
    return this.#server.url;
  }

  get host(): string {
    return this.#server.host;
  }

  get port(): number {
    return this.#server.port;
  }

  get db(): Db {
    return this.#server.db;
  }

  get clock(): ServerClock {
    return this.#server.clock;
  }

  get #open(): SkeinServer {
    if (this.#closing !== null) throw serverClosed();
    return this.#server;
  }

  connect(): Duplex {
    return this.#open.connect();
  }

  share(): SharedServer {
    return this.#open.share();
  }

  async flush(): Promise<void> {
    return this.#open.flush();
  }

  async snapshot(): Promise<ServerSnapshot> {
    return this.#open.snapshot();
  }

  async restore(snapshot: ServerSnapshot): Promise<void> {
    return this.#open.restore(snapshot);
  }

  close(): Promise<void> {
    // Only the first call reports an error.
    if (this.#closing !== null) return this.#closing.catch(() => {});
    if (--this.#opened.users > 0) this.#left.resolve();
    const closing = this.#opened.users > 0 ? Promise.resolve() : this.#server.close();
    // The adapters clean up when `closed` settles, so that comes first.
    return (this.#closing = closing.finally(() => this.closed.catch(() => {})));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
