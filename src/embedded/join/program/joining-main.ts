/** The acceptor's part of joining-feature.ts. */
import { basename } from 'node:path';
import { masterAddress } from '../../../config/settings-config.ts';
import { reachableHost } from '../../../env/addresses.ts';
import { LockError } from '../../../env/file-lock.ts';
import { isSystemError } from '../../../env/thrown.ts';
import type { Acceptor } from '../../../server/main/acceptor.ts';
import type { MainStart } from '../../../server/main/feature.ts';
import { claimsOf } from '../../../server/persistence/directory-claim.ts';
import { addExitHook } from '../../exit-hooks.ts';
import { gatewayLocation, type JournalLocation, lockOwnership, removeIpcFile, TOOLS_ONLY } from '../ipc-path.ts';

/** What a server can have locked in its directory at startup. */
const DATA_CLAIMS = ['raft', 'journal', 'snapshot'];

/**
 * Returns the location at which the program can be joined, or null if it keeps no files. Only a plain master with an
 * AOF has the location that the library looks for. The tools find any.
 */
function locationOf({ host, settings, durabilityProvider }: Acceptor): JournalLocation | null {
  const claimed = DATA_CLAIMS.map((purpose) => claimsOf(host).pathOf(purpose)).find((path) => path !== '');
  if (claimed === undefined) return null;
  const isPlain =
    durabilityProvider === undefined && !settings.flag('cluster-enabled') && masterAddress(settings) === null;
  const name = isPlain && settings.flag('appendonly') ? settings.path('appenddirname') : basename(claimed) + TOOLS_ONLY;
  return { dir: host.currentDirectory(), name };
}

/** Acquires the ownership lock until the process exits. Returns false if that is not possible. */
function own({ host, log }: Acceptor, location: JournalLocation): boolean {
  try {
    const lock = lockOwnership(location);
    if (lock === null) throw new LockError('another process is opening it');
    addExitHook(() => {
      if (!lock.isLost()) for (const one of [gatewayLocation(location), location]) removeIpcFile(host.files, one);
    });
    return true;
  } catch (error) {
    if (!(error instanceof LockError || isSystemError(error))) throw error;
    log.line('warning', `The library and the option --dir cannot reach this server in its directory: ${error.message}`);
    return false;
  }
}

/** Implements `Feature.main`. */
export function startJoining(): MainStart {
  const joining = { location: null as JournalLocation | null };
  return {
    createMemory: () => ({ joining }),
    createPart(acceptor) {
      const { supervisor, listeners } = acceptor;
      const serve = async (): Promise<void> => {
        const host = reachableHost(listeners.addressesOf('tcp')[0]?.address ?? '127.0.0.1');
        if (joining.location !== null) supervisor.send(0, { kind: 'serve-joiners', host });
      };
      return {
        async beforeLoad() {
          const location = locationOf(acceptor);
          if (location !== null && own(acceptor, location)) joining.location = location;
        },
        afterStart: serve,
        afterListen: serve,
        async beforeStop() {
          if (joining.location === null) return;
          supervisor.send(0, { kind: 'dismiss-joiners' });
          await supervisor.next(0, 'joiners-dismissed');
        },
      };
    },
  };
}
