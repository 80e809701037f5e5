/**
 * Compares a Skein Raft group with an etcd cluster (Debian package: etcd-server). Takes about six minutes.
 *
 *   npm run bench -- raft [--only 'writes|INDEX|hot key|killed leader'] [--rounds 5] [--seconds 1.5] [--set name=value] [--without-etcd]
 *
 * A run without options writes the tables in docs/guide/consistency.md.
 */
import { parseArgs } from 'node:util';
import { isInstalled } from '../../../test/support/server-command.ts';
import { conditions, fillGuide } from '../../support/result-page.ts';
import { print, settingsOf } from '../../support/run-options.ts';
import { EtcdGroup, etcdVersion } from './etcd-group.ts';
import { hotKeyTable } from './hot-key.ts';
import { outageTable } from './killed-leader.ts';
import { LOADS, loadTable, warmUp, writeAllKeys } from './quorum-loads.ts';
import { SkeinGroup } from './skein-group.ts';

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
const plan = { rounds: Number(values.rounds), seconds: Number(values.seconds) };
const hasEtcd = !values['without-etcd'];
if (hasEtcd && !isInstalled('etcd')) throw new Error('Install etcd, or pass --without-etcd.');
const version = hasEtcd ? ` etcd ${etcdVersion()}.` : '';

const skein = new SkeinGroup(settingsOf(values.set));
const groups = hasEtcd ? [skein, new EtcdGroup()] : [skein];
try {
  for (const group of groups) {
    await group.start();
    await writeAllKeys(group);
    await warmUp(group, plan.seconds);
  }
  const loads = LOADS.filter(({ name }) => only.test(name));
  const lines = [conditions(), `Medians of ${plan.rounds} alternating runs.${version}`, ''];
  lines.push(...(await loadTable(groups, loads, plan)), '');
  if (only.test('hot key')) lines.push(...(await hotKeyTable(skein, plan)), '');
  if (only.test('killed leader')) lines.push(...(await outageTable(groups, plan.rounds)), '');
  print(...lines);
  fillGuide('consistency.md', new Map([['raft', lines.join('\n')]]));
} finally {
  for (const group of groups) await group.remove();
}
