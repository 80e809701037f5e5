/**
 * Determines whether the target can replicate from the source, and which settings that requires. It modifies neither
 * server.
 */
import type { MigrateOptions } from './migrate-options.ts';
import type { Peer } from './peer.ts';

export interface ReplicaPlan {
  /** The address at which the target reaches the source. */
  readonly host: string;
  readonly port: number;
  /** True if the target is already a replica of the source. */
  readonly resumes: boolean;
  /** The settings that the target needs while it replicates, and the values to restore after the handover. */
  readonly targetSettings: readonly { name: string; value: string; afterwards: string }[];
}

const isLoopback = (host: string): boolean => /^(localhost|127\.[\d.]+|::1)$/.test(host);

/** Returns the address at which the target reaches the source. */
export async function sourceAddress(
  source: Peer,
  target: Peer,
  options: MigrateOptions,
): Promise<{ host: string; port: number }> {
  const { host, port } = options.sourceAddress ?? source.endpoint;
  if (options.sourceAddress !== null || !isLoopback(host) || isLoopback(target.endpoint.host)) return { host, port };
  // The source is on this machine and the target is remote, so use this machine's address as the target sees it.
  const own = /\baddr=\[?(\S+?)\]?:\d+ /.exec((await target.tryAsk('CLIENT', 'INFO'))?.text ?? '');
  return { host: own?.[1] ?? host, port };
}

/** Returns true if an earlier run has made the target a replica of the source. */
export function isFollowing({ facts }: Peer, { host, port }: { host: string; port: number }): boolean {
  return (
    facts.get('role') === 'slave' && facts.get('master_host') === host && facts.get('master_port') === String(port)
  );
}

/** Returns true for a server other than Skein that has search indexes. */
export async function hasForeignIndexes(peer: Peer): Promise<boolean> {
  return !peer.isSkein && Number((await peer.tryAsk('FT._LIST'))?.items.length) > 0;
}

/** Returns the plan, or the reason why replication is not possible. */
export async function planReplica(source: Peer, target: Peer, options: MigrateOptions): Promise<ReplicaPlan | string> {
  if (source.isRaft || target.isRaft) return 'this program does not replicate from or to a Raft group';
  // Both commands are deliberately invalid, so they have no effect. Their errors reveal whether the command is allowed.
  const [psync] = await source.tryAll([['PSYNC', '?', '-1', 'FAILOVER']]);
  if (!psync.text.includes('PSYNC FAILOVER')) return 'the source forbids PSYNC';
  const [replicaOf] = await target.tryAll([['REPLICAOF', 'host', 'no-port']]);
  if (!/invalid master port|not an integer/i.test(replicaOf.text)) return 'the target forbids REPLICAOF';
  const usesTls = source.endpoint.tls !== null;
  if (options.sourceAddress === null && ((await target.setting('tls-replication')) === 'yes') !== usesTls)
    return `the target would need tls-replication ${usesTls ? 'yes' : 'no'}`;
  const dialect = source.isSkein && !target.isSkein ? await source.setting('repl-dialect') : null;
  if (![null, 'auto', target.dialect.name].includes(dialect))
    return `the source has repl-dialect ${dialect}, and the target needs ${target.dialect.name}`;
  // This tool writes the indexes directly to the target, but a replica propagates only what it receives from its
  // master.
  if (Number(target.facts.get('connected_slaves')) > 0 && (await hasForeignIndexes(source)))
    return 'the replicas of the target would not get the indexes';
  const address = await sourceAddress(source, target, options);
  const resumes = isFollowing(target, address);
  const targetSettings = await settingsOfTarget(source, target, options, resumes);
  if (typeof targetSettings === 'string') return targetSettings;
  return { ...address, resumes, targetSettings };
}

async function settingsOfTarget(
  { endpoint }: Peer,
  target: Peer,
  options: MigrateOptions,
  resumes: boolean,
): Promise<ReplicaPlan['targetSettings'] | string> {
  const wanted = [
    { name: 'masteruser', value: endpoint.user, usual: '' },
    { name: 'masterauth', value: endpoint.password, usual: '' },
    ...(target.isSkein && options.skipsUnknownTypes ? [{ name: 'skip-unknown-types', value: 'yes', usual: 'no' }] : []),
  ];
  const settings = [];
  for (const { name, value, usual } of wanted) {
    const present = await target.setting(name);
    if (present === null && value !== usual) return `the target forbids CONFIG, so ${name} cannot be set`;
    // When resuming, the value that the earlier run overwrote is unknown, so the default is restored.
    const afterwards = resumes ? usual : (present ?? usual);
    if ((present ?? usual) !== value || afterwards !== value) settings.push({ name, value, afterwards });
  }
  return settings;
}
