/** Two rows of `npm run bench -- raft`, for each Skein. */
import { isInstalled } from '../../../test/support/server-command.ts';
import { EtcdGroup, etcdVersion } from '../../features/raft/etcd-group.ts';
import { LOADS, runLoad, writeAllKeys } from '../../features/raft/quorum-loads.ts';
import { SkeinGroup } from '../../features/raft/skein-group.ts';
import { type Comparison, RATE } from './comparison.ts';

const ABOUT = 'Thousand requests per second, and × etcd. Three members and 50 clients on this machine.';
const SECONDS = 1.5;

export async function addRaftTable(comparison: Comparison): Promise<void> {
  if (!comparison.wants('Raft')) return;
  if (!isInstalled('etcd')) return comparison.out.add('', 'Raft is not measured, because etcd is not installed.');
  const { skeins, settings } = comparison.options;
  comparison.addHead('Raft', ABOUT, 'goal', [`etcd ${etcdVersion()}`, ...skeins.map(([name]) => name)]);
  const groups = [new EtcdGroup(), ...skeins.map(([, command]) => new SkeinGroup(settings, command))];
  try {
    for (const group of groups) {
      await group.start();
      await writeAllKeys(group);
    }
    for (const load of LOADS.filter(({ name }) => name === 'writes' || name === 'reads, INDEX')) {
      const results = await comparison.medians(groups, async (group) => ({
        thousandsPerSecond: (await runLoad(group, load, SECONDS))['rate'] / 1000,
      }));
      comparison.addRow(load.name, results, [RATE], '≥ 5', 1);
    }
  } finally {
    for (const group of groups) await group.remove();
  }
}
