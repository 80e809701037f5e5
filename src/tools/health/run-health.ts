/** `skein health`: asks a server over its port for clients what `/readyz` and `/healthz` say over HTTP. */
import { UsageError } from '../cli/option-values.ts';
import { LinkError, ServerLink } from '../cli/server-link.ts';
import { HEALTH_USAGE, type HealthOptions, parseHealthOptions } from './health-options.ts';

/**
 * Runs `skein health`, and returns the exit status. Every failure is 1, because Docker reserves 2. The caller must end
 * the process.
 */
export async function runHealth(args: string[]): Promise<number> {
  let options: HealthOptions | null;
  try {
    options = parseHealthOptions(args, process.env);
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    await print(process.stderr, `${error.message}\nSee skein health --help.\n`);
    return 1;
  }
  if (options === null) {
    await print(process.stdout, HEALTH_USAGE);
    return 0;
  }
  const lines = await Promise.race([findReasons(options), timeout(options.timeoutMs)]);
  await print(process.stdout, `${lines.join('\n') || 'ok'}\n`);
  return lines.length === 0 ? 0 : 1;
}

function print(stream: NodeJS.WriteStream, text: string): Promise<void> {
  return new Promise((resolve) => stream.write(text, () => resolve()));
}

function timeout(ms: number): Promise<string[]> {
  return new Promise((resolve) => setTimeout(resolve, ms, [`no-answer: The server has not answered in ${ms} ms.`]));
}

/** Returns a line `reason: text` for each reason why the check fails. */
async function findReasons({ address, isLiveness, login }: HealthOptions): Promise<string[]> {
  try {
    const link = await ServerLink.open(address);
    link.send(login ?? (isLiveness ? ['PING'] : ['INFO', 'health']));
    let reply = await link.next();
    // An error such as LOADING or NOAUTH also shows that the process serves.
    if (isLiveness) return [];
    if (login !== null && (reply.kind !== 'error' || reply.text.startsWith('LOADING'))) {
      link.send(['INFO', 'health']);
      reply = await link.next();
    }
    return reply.kind === 'error' ? [`refused: ${reply.text}`] : reasonsIn(reply.text);
  } catch (error) {
    if (!(error instanceof LinkError)) throw error;
    // A server that has too many clients answers TLS with an alert.
    const code = (error.cause as NodeJS.ErrnoException | undefined)?.code;
    if (code === 'ERR_SSL_TLSV1_ALERT_INTERNAL_ERROR')
      return isLiveness ? [] : ['refused: The server takes no TLS connection now, as at maxclients.'];
    // On a Unix socket its refusal can close the connection before the question is written.
    if (code === 'EPIPE' && isLiveness) return [];
    return [`no-answer: ${address.socket || `${address.host}:${address.port}`}: ${error.message}`];
  }
}

/** Returns the reasons in the text of INFO health. */
function reasonsIn(info: string): string[] {
  const fields = new Map(Array.from(info.matchAll(/^(\w+):(.*)$/gm), ([, name, value]) => [name, value]));
  if (fields.get('ready') === '1') return [];
  const reasons = fields.get('not_ready_reasons');
  if (!reasons) return ['refused: The server has no INFO health.'];
  return reasons.split(',').map((reason) => `${reason}: ${fields.get(`not_ready_${reason.replaceAll('-', '_')}`)}`);
}
