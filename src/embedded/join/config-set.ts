/** How the owner applies the settings of a process that joins. */
import type { WorkerThread } from '../../server/worker/worker-thread.ts';
import { ConnectionStream } from '../adapters/connection-stream.ts';
import { linkInThread } from '../adapters/pipe-links.ts';
import { makeOwnClient } from '../db/own-client.ts';
import { Request } from '../db/request.ts';
import type { ConfigSet } from './shared-settings.ts';

/**
 * Returns the ConfigSet of a server in this thread. Each call has its own connection, so it is independent of the
 * calls and transactions of the owner's program.
 */
export function configSetOf(worker: WorkerThread): ConfigSet {
  return async (namesAndValues) => {
    const request = new Request();
    request.addCommand(['CONFIG', 'SET', ...namesAndValues.map((text) => Buffer.from(text, 'latin1'))]);
    const stream = new ConnectionStream(linkInThread(worker, makeOwnClient));
    stream.write(request.copyBytes());
    let reply = '';
    for await (const bytes of stream) if ((reply += bytes).endsWith('\r\n')) break;
    if (reply.startsWith('+')) {
      const names = namesAndValues.filter((_, i) => i % 2 === 0);
      worker.control.logAt('notice', `A process that joins has changed ${names.join(', ')}`);
      return null;
    }
    if (!reply.startsWith('-ERR')) throw new Error(`CONFIG SET has not run: ${reply}`);
    // Other errors, such as that for a renamed command, quote the values.
    return /^-ERR CONFIG SET failed .*? - (.*)/.exec(reply)?.[1] ?? 'CONFIG SET is not available';
  };
}
