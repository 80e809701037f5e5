/** `skein cli --cluster create|check`. */
import type { CliOptions } from './cli-options.ts';
import type { Console } from './client-session.ts';
import { askAllNodes, checkNodes, showKeyCounts } from './cluster-check.ts';
import { createCluster } from './cluster-create.ts';
import { type NodeAddress, NodeLink, parseAddress } from './cluster-nodes.ts';
import { UsageError } from './option-values.ts';

/** Returns the exit status. Throws UsageError, CommandFailed and LinkError. */
export async function runClusterCommand(options: CliOptions, console: Console): Promise<number> {
  const links: NodeLink[] = [];
  for (const address of addressesOf(options)) {
    const link = await NodeLink.open(address, options, console);
    if (link === null) return 1;
    links.push(link);
  }
  const creates = options.cluster.command === 'create';
  if (creates && !(await createCluster(links, options.cluster, console))) return 1;
  const nodes = await askAllNodes(links[0], options, console);
  if (!creates) await showKeyCounts(nodes, console);
  return checkNodes(nodes, console) ? 0 : 1;
}

function addressesOf({ cluster: { command, replicas }, words }: CliOptions): NodeAddress[] {
  if (command !== 'create' && command !== 'check')
    throw new UsageError(`skein cli supports only --cluster create and check. For '${command}', use redis-cli.`);
  if (replicas < 0) throw new UsageError('--cluster-replicas must not be negative.');
  // `check` also accepts the host and the port as two separate arguments.
  const texts = command === 'check' && words.length === 2 && /^\d+$/.test(words[1]) ? [words.join(':')] : words;
  if (texts.length === 0 || (command === 'check' && texts.length > 1))
    throw new UsageError('[ERR] Wrong number of arguments for specified --cluster sub command');
  return texts.map((text) => {
    const address = parseAddress(text);
    if (address === null) throw new UsageError(`Invalid address format: ${text}`);
    return address;
  });
}
