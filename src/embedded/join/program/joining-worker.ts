/** Worker 0's part of joining-feature.ts. */
import type { SettingValue } from '../../../config/settings-codec.ts';
import type { SettingName } from '../../../config/settings-table.ts';
import { isSystemError } from '../../../env/thrown.ts';
import type { WorkerPart } from '../../../server/worker/worker-part.ts';
import type { WorkerThread } from '../../../server/worker/worker-thread.ts';
import { urlPassword } from '../../server-address.ts';
import type { JournalLocation } from '../ipc-path.ts';
import { IpcServer } from '../owner/ipc-server.ts';
import { ChangeTracker } from '../runtime-changes.ts';

/** Starts the IPC server of a location whose ownership lock the acceptor holds. */
export async function openIpcServer(worker: WorkerThread, location: JournalLocation): Promise<WorkerPart> {
  const { settings, control } = worker;
  const { users } = worker.server;
  const values = new Map(Object.entries(settings.all()) as [SettingName, SettingValue][]);
  const server = new IpcServer(location, { values, mentioned: new Set() }, worker.host, 'program');
  try {
    await server.open();
  } catch (error) {
    if (!isSystemError(error)) throw error;
    control.logAt(
      'warning',
      `The library and the option --dir cannot reach this server in its directory: ${error.message}`,
    );
  }
  const address = {
    host: '',
    get port() {
      return settings.number('port');
    },
    get password() {
      return urlPassword(settings, users);
    },
  };
  // A joined process must not open a port for a server that has none.
  const closedPort = address.port === 0 ? ([['port', 0]] as const) : [];
  const tracker = new ChangeTracker(settings, users, { settings: closedPort, users: [], generatedPasswords: [] });
  settings.onChange(() => worker.host.soon(() => server.sendWelcomes()));
  return {
    messages: {
      'serve-joiners': ({ host }) => {
        address.host = host;
        server.serve({ address, worker, tracker, isHeir: true });
        server.sendWelcomes();
      },
      'dismiss-joiners': () => server.dismiss().then(() => control.send({ kind: 'joiners-dismissed' })),
    },
    stop: () => server.close(),
  };
}
