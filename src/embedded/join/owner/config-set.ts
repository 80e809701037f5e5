/** Runs the CONFIG SET with which the owner applies a joining process's settings. */
import type { WorkerThread } from '../../../server/worker/worker-thread.ts';
import { ConnectionStream } from '../../adapters/connection-stream.ts';
import { linkInThread } from '../../adapters/pipe-links.ts';
import { makeOwnClient } from '../../db/own-client.ts';
import { Request } from '../../db/request.ts';
import type { ConfigSet } from '../shared-settings.ts';

/**
 * Returns the ConfigSet function for a server on this thread. Each call opens its own connection, so it is independent
 * of the calls and transactions of the owner's application.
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
      worker.control.logAt('notice', `A joining process changed the settings ${names.join(', ')}`);
      return null;
    }
    if (!reply.startsWith('-ERR')) throw new Error(`CONFIG SET was not executed: ${reply}`);
    // Pass on only the reason of a "CONFIG SET failed" error. Other errors, such as the error for a renamed command,
    // quote the values, which may be secrets.
    return /^-ERR CONFIG SET failed .*? - (.*)/.exec(reply)?.[1] ?? 'CONFIG SET is not available';
  };
}
