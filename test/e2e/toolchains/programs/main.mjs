/**
 * Prints whether servers and attached threads work in this runtime. This file is also the entry point of its own worker
 * thread.
 */
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads';
import { attach, createServer } from 'skein-server';
import useServers from './use-servers.cjs';

/** Resolves with the value that an attached thread has read, or with the error code if attaching fails. */
async function useThread() {
  const server = await createServer({ port: false });
  try {
    server.db.call('JSON.SET', 'shared', '$', '{"word":"attaches"}');
    const thread = new Worker(process.argv[1], { workerData: server.share() });
    return await new Promise((resolve, reject) => thread.on('message', resolve).on('error', reject));
  } catch (error) {
    return error.code ?? error;
  } finally {
    await server.close();
  }
}

if (isMainThread) void useServers(createServer).then(async (result) => console.log(result, await useThread()));
else parentPort.postMessage(JSON.parse(attach(workerData).call('JSON.GET', 'shared')).word);
