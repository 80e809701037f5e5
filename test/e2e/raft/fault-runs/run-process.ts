/** The setup, final checks and reporting that the fault runs and the operator runs share. */
import type { MachineGroup } from './machine-group.ts';
import { PacedLoad } from './paced-load.ts';
import type { RunResult } from './run-in-namespace.ts';
import type { RunPlan } from './run-plan.ts';

/**
 * Checks the histories, the members' data and the logs. Returns the run's counters, including the number of log matches
 * for each pattern in `effects`.
 */
export async function checkEnd(
  group: MachineGroup,
  load: PacedLoad,
  effects: Readonly<Record<string, RegExp>>,
): Promise<Record<string, number>> {
  await load.finish();
  await group.untilSameData();
  const logs = group.machines.map((machine) => machine.log()).join('');
  const trace = /^.*\n\s+at .*:\d+/m.exec(logs);
  if (trace !== null) throw new Error(`a server has logged an exception: ${trace[0]}`);
  const found = Object.entries(effects).map(([name, line]) => [name, logs.match(line)?.length ?? 0]);
  return { ...load.lists.kinds, ...load.clients.errors, ...Object.fromEntries(found) };
}

/** Starts the group and its clients, calls `run`, cleans up, prints the result as JSON, and exits. */
export async function runAndReport(
  group: MachineGroup,
  plan: RunPlan,
  run: (load: PacedLoad) => Promise<RunResult>,
): Promise<void> {
  // Turn signals into a failure of the run instead of exiting immediately, because the disks must be unmounted first.
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => group.fail(new Error(`ended by ${signal}`)));
  process.on('uncaughtException', (error) => group.fail(error));
  let load: PacedLoad | undefined;
  let result: RunResult;
  try {
    await group.start(plan);
    load = new PacedLoad(group, plan);
    result = await run(load);
  } catch (error) {
    result = { failure: (error as Error).message, logs: await group.describe() };
  } finally {
    load?.close();
    await group.remove();
  }
  process.stdout.write(JSON.stringify(result), () => process.exit());
}
