/**
 * Implements `createServer` with an AOF: the first caller to open the directory owns the data, and later callers join
 * it. All callers on one thread share one server, because an owner on the caller's own thread could not answer a
 * synchronous call.
 */

import type { Duplex } from 'node:stream';
import { runInThisContext } from 'node:vm';
import type { SettingValue } from '../../config/settings-codec.ts';
import type { LoadedSettings } from '../../config/settings-parser.ts';
import { fromByteString } from '../../config/settings-words.ts';
import { SKEIN_VERSION } from '../../config/version.ts';
import { type FileLock, fileIdentity } from '../../env/file-lock.ts';
import { backUp } from '../backup.ts';
import type { Db } from '../db/db-api.ts';
import { serverClosed, skeinError } from '../errors.ts';
import type { ServerClock, ServerOptions, ServerSnapshot, SharedServer, SkeinServer } from '../program-api.ts';
import { type JournalLocation, lockOwnership } from './ipc-path.ts';
import { joinOwner, proposeSettings, warnOfOption } from './joined-server.ts';
import { explicitSettings } from './shared-settings.ts';

/** A server opened on this thread, with its reference count (`users`). */
interface Opened {
  readonly options: ServerOptions;
  /** The global object of the first caller. */
  readonly realm: object;
  /** The settings that callers on this thread have set explicitly. */
  readonly settings: Map<string, SettingValue>;
  /** The ownership lock, or null if this thread joined another owner. */
  readonly lock: FileLock | null;
  readonly server: Promise<SkeinServer>;
  /** Resolves when the server has stopped or failed to start, and its lock has been released. */
  readonly ended: Promise<void>;
  users: number;
}

/**
 * Returns a registry of open directories. The registries are global because bundlers such as that of Next.js load
 * several copies of this module on one thread.
 *
 * A thread can have several realms, each with its own global object: Jest creates one for each test file. An owner that
 * runs on this thread is registered for the whole thread, because no realm of the thread could join that owner. Other
 * servers are registered for their realm, so that each realm gets results with its own prototypes.
 */
function registryOf(scope: 'thread' | 'realm'): Map<string, Opened> {
  const holder = scope === 'thread' ? runInThisContext('globalThis') : globalThis;
  // Use the holder's Map, because an object of this realm would keep the realm alive.
  return (holder[Symbol.for(`skein-server ${SKEIN_VERSION} directories of the ${scope}`)] ??= new holder.Map());
}

/**
 * Returns the journal location for these settings. Returns null without an AOF or for a replica, because a next owner
 * could not resume from the files.
 */
export function journalLocationOf({ values }: LoadedSettings): JournalLocation | null {
  if (values.get('appendonly') !== 1 || values.get('replicaof') !== '') return null;
  const [dir, name] = (['dir', 'appenddirname'] as const).map((one) => fromByteString(values.get(one) as string));
  return { dir, name };
}

/**
 * Opens a journal location as its owner, or joins the existing owner. `startOwner` is called while this thread holds
 * the ownership lock, and must start a server with an IPC server.
 */
export async function openDirectory(
  location: JournalLocation,
  loaded: LoadedSettings,
  options: ServerOptions,
  startOwner: () => Promise<SkeinServer>,
): Promise<SkeinServer> {
  const key = `${fileIdentity(location.dir)}/${location.name}`;
  const find = (): Opened | undefined => registryOf('realm').get(key) ?? registryOf('thread').get(key);
  while (find()?.users === 0) await find()!.ended;
  const settings = explicitSettings(loaded);
  let opened = find();
  if (opened === undefined) {
    const lock = options.background ? null : lockOwnership(location);
    const server = lock === null ? joinOwner(location, settings, options) : startOwner();
    const all = registryOf(lock !== null && options.ownThread !== true ? 'thread' : 'realm');
    const release = (): void => {
      if (all.get(key)?.server === server) all.delete(key);
      lock?.release();
    };
    const ended = server.then(({ closed }) => closed).then(release, release);
    all.set(key, (opened = { options, realm: globalThis, settings: new Map(settings), lock, server, ended, users: 0 }));
  } else checkLaterOpener(location, opened, options);
  opened.users++;
  let server: OpenServer | undefined;
  try {
    server = new OpenServer(await opened.server, opened);
    if (settings.some(([name, value]) => opened.settings.get(name) !== value))
      await proposeSettings(location, settings, options);
    for (const [name, value] of settings) opened.settings.set(name, value);
    return server;
  } catch (error) {
    await (server?.close() ?? opened.ended);
    throw error;
  }
}

/**
 * Checks a later caller's non-setting options, which only the first caller on a thread can choose. Throws or warns if
 * they conflict.
 */
function checkLaterOpener({ dir }: JournalLocation, first: Opened, options: ServerOptions): void {
  const refusal = (text: string): Error => skeinError('SKEIN_START_FAILED', `${dir} cannot be opened: ${text}`);
  if (first.lock?.isLost() === true) throw refusal('its files were removed, but this thread still has it open');
  if (options.clock === 'fake-timers' && first.options.clock !== 'fake-timers')
    throw refusal("this thread has it open without the option clock: 'fake-timers'");
  if (options.clock === 'fake-timers' && first.realm !== globalThis)
    throw refusal('its server follows the fake timers of another realm, such as another test file');
  if (options.ownThread === true && first.options.ownThread !== true)
    warnOfOption(`${dir}: this thread has it open without ownThread, and the server stays in this thread`);
  if (options.background && !first.options.background)
    warnOfOption(`${dir}: this thread has it open without background, which therefore has no effect`);
  if (options.port !== false && !options.port && first.options.port === false)
    warnOfOption(`${dir}: this thread has it open with port: false, and the server gets no free port`);
}

/** One caller's handle to the thread's shared server. The server stops when the last handle is closed. */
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

  get password(): string {
    return this.#server.password;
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

  backup(path: string): Promise<void> {
    return backUp(this, path);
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
    // Resolve only after `closed` has settled, because the adapters clean up at that point.
    return (this.#closing = closing.finally(() => this.closed.catch(() => {})));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
