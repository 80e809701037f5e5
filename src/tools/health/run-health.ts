/** `skein health`: performs the checks of `/readyz` and `/healthz` over the RESP port instead of HTTP. */
import { DirectoryError } from '../../embedded/join/tool-connection.ts';
import { UsageError } from '../cli/option-values.ts';
import { describeAddress, LinkError, ServerLink } from '../cli/server-link.ts';
import { HEALTH_USAGE, type HealthOptions, parseHealthOptions } from './health-options.ts';

/**
 * Runs `skein health` and returns the exit status. Every failure returns 1, because Docker's HEALTHCHECK reserves 2.
 * The caller must exit the process.
 */
export async function runHealth(args: string[]): Promise<number> {
  let options: HealthOptions | null;
  try {
    options = parseHealthOptions(args, process.env);
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    process.stderr.write(`${error.message}\nSee skein health --help.\n`);
    return 1;
  }
  if (options === null) {
    process.stdout.write(HEALTH_USAGE);
    return 0;
  }
  const lines = await Promise.race([findReasons(options), timeout(options.timeoutMs)]);
  process.stdout.write(`${lines.join('\n') || 'ok'}\n`);
  return lines.length === 0 ? 0 : 1;
}

function timeout(ms: number): Promise<string[]> {
  return new Promise((resolve) => setTimeout(resolve, ms, [`no-answer: The server has not answered in ${ms} ms.`]));
}

/** Returns a line `reason: text` for each reason why the check fails. */
async function findReasons({ address, isLiveness, login }: HealthOptions): Promise<string[]> {
  try {
    const link = await ServerLink.open(address);
    // PING would wait for a long command on another thread, which is no reason to restart the server.
    link.send(login ?? (isLiveness ? ['ECHO', 'alive'] : ['INFO', 'health']));
    let reply = await link.next();
    // Any reply shows that the process is alive, even an error such as LOADING or NOAUTH.
    if (isLiveness) return [];
    if (login !== null && (reply.kind !== 'error' || reply.text.startsWith('LOADING'))) {
      link.send(['INFO', 'health']);
      reply = await link.next();
    }
    return reply.kind === 'error' ? [`refused: ${reply.text}`] : reasonsIn(reply.text);
  } catch (error) {
    if (!(error instanceof LinkError)) throw error;
    if (error.cause instanceof DirectoryError && error.cause.reason === 'loading')
      return isLiveness ? [] : ['loading: The server is loading its data.'];
    // At `maxclients`, the server rejects a TLS handshake with this alert, so the server is alive.
    const code = (error.cause as NodeJS.ErrnoException | undefined)?.code;
    if (code === 'ERR_SSL_TLSV1_ALERT_INTERNAL_ERROR')
      return isLiveness
        ? []
        : ['refused: The server is rejecting TLS connections, for example because maxclients is reached.'];
    // On a Unix socket, a server that rejects the client can close the connection before the command is written. The
    // server is then alive.
    if (code === 'EPIPE' && isLiveness) return [];
    return [`no-answer: ${describeAddress(address)}: ${error.message}`];
  }
}

/** Returns the reasons in the text of INFO health. */
function reasonsIn(info: string): string[] {
  const fields = new Map(Array.from(info.matchAll(/^(\w+):(.*)$/gm), ([, name, value]) => [name, value]));
  if (fields.get('ready') === '1') return [];
  const reasons = fields.get('not_ready_reasons');
  if (!reasons) return ['refused: The server does not support INFO health.'];
  return reasons.split(',').map((reason) => `${reason}: ${fields.get(`not_ready_${reason.replaceAll('-', '_')}`)}`);
}
