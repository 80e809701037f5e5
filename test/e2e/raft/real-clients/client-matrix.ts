/**
 * Runs real client programs through each kind of leader change, and prints a Markdown table with the longest pauses.
 * Start it with `npm run test:long -- raft-clients [PATTERN]`, which provides a network namespace without an outside
 * route. The pattern selects scenarios by name.
 *
 * A cell fails if a program exits or stalls, reports an error, or if an operation does not run exactly once. If the
 * client's own member has stopped, errors and extra operations are only reported, because libraries resend unanswered
 * commands on a new connection. Missed pub/sub messages are always only reported, because they are not in the log.
 */
import { BridgedGroup } from './bridged-group.ts';
import { installedClients } from './client-list.ts';
import type { Outcome } from './client-run.ts';
import { measure, SCENARIOS, type Scenario } from './scenarios.ts';

function hasFailed({ errors, surplus, failures }: Outcome, { disconnects }: Scenario): boolean {
  return failures.length > 0 || (errors.length + surplus > 0 && !disconnects);
}

function cellText({ pauseMs, errors, surplus, missedMessages, failures }: Outcome): string {
  const counts = errors.length > 0 ? [`errors: ${errors.length}`] : [];
  if (missedMessages > 0) counts.push(`missed messages: ${missedMessages}`);
  if (surplus > 0) counts.push(`extra operations: ${surplus}`);
  return [`${(pauseMs / 1000).toFixed(1)} s`, ...counts, ...failures].join(', ');
}

const clients = installedClients();
const scenarios = SCENARIOS.filter(({ name }) => name.match(process.argv[2] ?? ''));
if (scenarios.length === 0) throw new Error('No scenario matches the pattern.');
const rows = clients.map(({ name }) => [name]);
const group = new BridgedGroup();
// The first process of a PID namespace ignores the signals that it does not handle.
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => group.remove().finally(() => process.exit(1)));
try {
  // Only GLIDE needs raft-follower-role.
  await group.start({ workers: 2, 'raft-follower-role': 'master' });
  for (const scenario of scenarios) {
    console.error(`${scenario.name} …`);
    for (const [i, outcome] of (await measure(group, scenario, clients)).entries()) {
      const failed = hasFailed(outcome, scenario);
      rows[i].push(failed ? `**failed**: ${cellText(outcome)}` : cellText(outcome));
      console.error(`  ${clients[i].name}: ${outcome.operations} operations, ${rows[i].at(-1)}`);
      for (const error of [...new Set(outcome.errors)].slice(0, 3)) console.error(`    ${error}`);
      if (!failed) continue;
      console.error(outcome.log.slice(-4000).replace(/^/gm, '      '));
      process.exitCode = 1;
    }
  }
} catch (error) {
  console.error(group.logs());
  throw error;
} finally {
  await group.remove();
}
const head = ['Client', ...scenarios.map(({ name }) => name)];
for (const row of [head, head.map(() => '---'), ...rows]) console.log(`| ${row.join(' | ')} |`);
