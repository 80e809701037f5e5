/** Runs the command of one console line over its own WebSocket. See ../../console-protocol.ts. */
import { CONSOLE_PATH, MAX_MESSAGE_BYTES, PROTOCOL } from '../../console-protocol.ts';
import { bytesOfText } from '../byte-string.ts';
import { parseReplies } from '../reply-parser.ts';
import { type Answer, type Command, CommandError, ConnectionError, Pipeline, type ServerApi } from '../server-api.ts';

const CLOSED = 'The connection closed before the reply arrived. The command may have run.';

/**
 * Returns the command's answer, however long it takes. Aborting `signal` cancels a blocked command, and rejects with
 * the signal's reason. If the server had already served the command, its answer is still returned, so that a popped
 * element is not lost. Otherwise rejects as ServerApi does.
 */
export async function runCancellable(
  api: ServerApi,
  command: Command,
  db: number,
  signal: AbortSignal,
): Promise<Answer> {
  const pipeline = new Pipeline([command], db);
  signal.throwIfAborted();
  const socket = bytesOfText(pipeline.body).length <= MAX_MESSAGE_BYTES ? await openSocket(api, signal) : null;
  if (socket !== null) return answerOn(socket, pipeline, signal);
  signal.throwIfAborted();
  try {
    // An HTTP request works behind a proxy that does not forward WebSockets. It also reveals why a handshake was
    // refused, which the browser does not tell the page. It can be cancelled only by closing its connection.
    return (await api.runAll([command], db, signal))[0];
  } catch (cause) {
    throw signal.aborted ? new ConnectionError(CLOSED, { cause }) : cause;
  }
}

/** Resolves with the open socket, or with null if the handshake fails or `signal` is aborted first. */
function openSocket(api: ServerApi, signal: AbortSignal): Promise<WebSocket | null> {
  const credentials = api.credentials.replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '');
  const socket = new WebSocket(location.origin.replace(/^http/, 'ws') + CONSOLE_PATH, [PROTOCOL, credentials]);
  socket.binaryType = 'arraybuffer';
  signal.addEventListener('abort', () => {
    if (socket.readyState === WebSocket.CONNECTING) socket.close();
  });
  return new Promise((resolve) => {
    socket.onopen = () => resolve(socket);
    socket.onclose = () => resolve(null);
  });
}

/** Sends the commands, and closes the socket when their replies have arrived. */
function answerOn(socket: WebSocket, pipeline: Pipeline, signal: AbortSignal): Promise<Answer> {
  const { promise, resolve, reject } = Promise.withResolvers<Answer>();
  const replies: Answer[] = [];
  socket.onmessage = ({ data }: MessageEvent<ArrayBuffer | string>) => {
    if (typeof data === 'string') return resolve(new CommandError(data));
    try {
      replies.push(...parseReplies(data));
    } catch (error) {
      return reject(error);
    }
    const answers = pipeline.answersOf(replies);
    if (answers !== null) resolve(answers[0]);
  };
  socket.onclose = ({ wasClean }) => reject(wasClean && signal.aborted ? signal.reason : new ConnectionError(CLOSED));
  // Closing the socket would cancel the command too, but the browser would discard a reply that is already on its way.
  signal.addEventListener('abort', () => {
    if (socket.readyState === WebSocket.OPEN) socket.send('cancel');
  });
  socket.send(pipeline.body);
  return promise.finally(() => socket.close());
}
