/** Serves `/compression-estimate`. The estimate runs in the server, because browsers lack its codecs. */
import { copyOf } from '../../../../native-free-shm/bytes.ts';
import { actualCompression } from '../../../diagnosis/compression-advice.ts';
import { estimateCompression } from '../../../diagnosis/key-sample/compression-estimate.ts';
import { type RunCommands, SampleRefusedError } from '../../../diagnosis/key-sample/random-keys.ts';
import { setImmediate } from '../../../env/real-time.ts';
import { type Reply, ReplyDecoder } from '../../../resp/reply-decoder.ts';
import type { HttpExchange } from '../http-exchange.ts';
import { InfoFields } from './page/server-snapshot.ts';

/** The memory of one estimate: its compressor, the names of its keys, and one pipeline of values. */
const RESERVED_BYTES = 8 << 20;

/** Returns a function that runs commands as the user of the request. */
function commandsOf({ client }: HttpExchange): RunCommands {
  return (commands) =>
    new Promise((resolve, reject) => {
      const decoder = new ReplyDecoder();
      const replies: Reply[] = [];
      const binary = commands.map((words) => words.map((word) => Buffer.from(word, 'latin1')));
      client.run(binary, {
        onReplies(buf, start, end) {
          decoder.push(copyOf(buf, start, end));
          for (let reply = decoder.next(); reply !== null; reply = decoder.next()) replies.push(reply);
          // Continue in a later event loop turn, so that the worker serves its other clients between the pipelines.
          if (replies.length === commands.length) setImmediate(() => resolve(replies));
          return true;
        },
        onClosed: () => reject(new Error('the server has closed the connection')),
      });
    });
}

/** Sends `{ advice }`, which is null if the server has no keys, or status 400 with the error of a refused command. */
export async function answerEstimate(exchange: HttpExchange): Promise<void> {
  if (!exchange.client.reserve(exchange, RESERVED_BYTES)) return;
  const run = commandsOf(exchange);
  const [{ kind, text }] = await run([['INFO', 'all']]);
  if (kind === 'error') return exchange.fail(400, text);
  const info = new InfoFields(text).fields;
  try {
    exchange.sendJson(
      200,
      JSON.stringify({ advice: actualCompression(info) ?? (await estimateCompression(run, info)) }),
    );
  } catch (error) {
    if (!(error instanceof SampleRefusedError)) throw error;
    exchange.fail(400, error.message);
  }
}
