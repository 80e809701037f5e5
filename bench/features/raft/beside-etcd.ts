/**
 * A Raft group of Skein beside one of etcd (Debian: etcd-server). Takes about six minutes.
 *
 *   npm run bench -- raft [--only 'writes|INDEX|hot key|killed leader'] [--rounds 5] [--seconds 1.5] [--set name=value] [--without-etcd]
 *
 * A run without options writes bench/results/raft.md, and the tables in docs/guide/consistency.md.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { isInstalled } from '../../../test/support/server-command.ts';
import { conditions, Printout, settingsOf } from '../../support/run-options.ts';
import { EtcdGroup, etcdVersion } from './etcd-group.ts';
import { hotKeyTable } from './hot-key.ts';
import { outageTable } from './killed-leader.ts';
import { VALUE } from './measured-group.ts';
import { compare, fullTable, KEYS, LOADS, type LoadResult, shortTable, warmUp, writeAllKeys } from './quorum-loads.ts';
import { SkeinGroup } from './skein-group.ts';

const METHOD = `Each group is three processes on one machine and one disk, with default settings. Both sync before they acknowledge. There are ${KEYS.length} keys with values of ${VALUE.length} bytes.
50 clients work at the leader unless the row says otherwise. Each has its own connection and one request under way; etcd's own clients can share a connection, which costs it less.
One Node.js process makes both loads, and writes RESP or gRPC to bare sockets. It competes with the servers for the CPUs and limits the fastest rows.
So compare also "servers µs", the CPU time of all three servers per operation. etcd keeps old versions in a B-tree on disk; Skein keeps its data in memory.
For etcd, INDEX is its default read and STALE its serializable read.`;
const OUTAGE_NOTE = `The goal is 2000 ms. The default election timeouts decide: 600 ms for Skein, 1000 ms for etcd. The writes before each kill are read back after it.`;

const { values } = parseArgs({
  options: {
    only: { type: 'string', default: '' },
    rounds: { type: 'string', default: '5' },
    seconds: { type: 'string', default: '1.5' },
    set: { type: 'string', multiple: true },
    'without-etcd': { type: 'boolean' },
  },
});
const only = new RegExp(values.only, 'i');
const effort = { rounds: Number(values.rounds), seconds: Number(values.seconds) };
const hasEtcd = !values['without-etcd'];
if (hasEtcd && !isInstalled('etcd')) throw new Error('Install etcd, or pass --without-etcd.');
const version = hasEtcd ? ` etcd ${etcdVersion()}.` : '';

function fillGuide(lines: readonly string[]): void {
  const guide = new URL('../../../docs/guide/consistency.md', import.meta.url);
  const place = /(?<=<!-- bench:raft -->\n).*(?=<!-- end of bench:raft -->)/s;
  writeFileSync(guide, readFileSync(guide, 'utf8').replace(place, `${lines.join('\n')}\n\n`));
}

const skein = new SkeinGroup(settingsOf(values.set));
const groups = hasEtcd ? [skein, new EtcdGroup()] : [skein];
try {
  for (const group of groups) {
    await group.start();
    await writeAllKeys(group);
    await warmUp(group, effort.seconds);
  }
  const results: LoadResult[] = [];
  for (const load of LOADS) if (only.test(load.name)) results.push(await compare(groups, load, effort));
  const out = new Printout();
  const setting = conditions(effort.rounds) + version;
  out.add('# Raft beside etcd', '', setting, '', METHOD, '', ...fullTable(results));
  const hotKey = only.test('hot key') ? await hotKeyTable(skein, effort) : [];
  if (hotKey.length > 0) out.add('', '## A hot key', '', ...hotKey);
  const outages = only.test('killed leader') ? await outageTable(groups, effort.rounds) : [];
  if (outages.length > 0) out.add('', '## A killed leader', '', ...outages, '', OUTAGE_NOTE);
  if (out.keepAs('raft')) fillGuide([setting, '', ...shortTable(results), '', ...hotKey, '', ...outages]);
} finally {
  for (const group of groups) await group.remove();
}
