/** Connects a command-line tool to the server that runs on a directory, under the access rules of joining. */
import fs from 'node:fs';
import net from 'node:net';
import { hasCode, removeQuietly, systemFiles } from '../../env/files.ts';
import { type FromOwner, nextMessage, sendMessage, THIS_THREAD } from './ipc-messages.ts';
import { IpcPath, ipcFilesIn, proofPath } from './ipc-path.ts';

const NO_SERVER = 'no server runs on this directory, or only a library server without an AOF or with replicaof';

/** The server cannot be reached. The message does not name the directory. */
export class DirectoryError extends Error {
  readonly reason: 'no server' | 'loading' | 'refused';

  constructor(reason: DirectoryError['reason'], message: string) {
    super(message);
    this.reason = reason;
  }
}

/**
 * Returns a connection that speaks RESP2 and has all permissions. It is paused. Rejects with a DirectoryError or a
 * system error.
 */
export async function connectToDirectory(dir: string): Promise<net.Socket> {
  const offers = (await Promise.all(ipcFilesIn(dir).map((file) => greet(dir, file)))).filter((one) => one !== null);
  try {
    if (offers.length === 0) throw new DirectoryError('no server', NO_SERVER);
    if (offers.length > 1) throw new DirectoryError('refused', 'several servers run on this directory: use a port');
    await prove(offers[0].socket, proofPath({ dir }, offers[0].nonce));
    return offers[0].socket;
  } catch (error) {
    for (const { socket } of offers) socket.destroy();
    throw error;
  }
}

/** Returns the connection to the owner of an IPC file, and its challenge. Returns null if it has no such owner. */
async function greet(dir: string, file: string): Promise<{ socket: net.Socket; nonce: string } | null> {
  const path = new IpcPath({ dir, name: '' }, file);
  try {
    const found = path.find();
    if (found === null) return null;
    const socket = net.connect({ path: found.address });
    let isDenied = false;
    socket.on('error', (error) => (isDenied = hasCode(error, 'EACCES', 'EPERM')));
    sendMessage(socket, { kind: 'tool' });
    const message = await nextMessage<FromOwner>(socket);
    if (message?.kind === 'prove' && message.secret === (found.secret ?? message.secret))
      return { socket, nonce: message.nonce };
    socket.destroy();
    if (isDenied) throw new DirectoryError('refused', "no permission to connect to its server's socket");
    return null;
  } finally {
    path.close();
  }
}

async function prove(socket: net.Socket, proof: string): Promise<void> {
  try {
    // Create the file exclusively, because the owner has chosen its name and may have put a symbolic link there.
    fs.writeFileSync(proof, '', { flag: 'wx' });
  } catch (error) {
    if (!hasCode(error, 'EACCES', 'EPERM', 'EROFS')) throw error;
    throw new DirectoryError('refused', 'joining its server requires write access to the directory');
  }
  sendMessage(socket, { kind: 'proved', thread: THIS_THREAD, settings: [] });
  const answer = await nextMessage<FromOwner>(socket);
  removeQuietly(systemFiles, proof);
  if (answer?.kind === 'loading') throw new DirectoryError('loading', 'its server is loading its data');
  if (answer?.kind === 'refusal') throw new DirectoryError('refused', answer.text);
  if (answer === null) throw new DirectoryError('no server', 'its server has just exited');
}
