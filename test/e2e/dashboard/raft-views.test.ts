/** The dashboard of a Raft member. The tests run in order on one group of three. */
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import { freePort, type ServerProcess } from '../../support/server-process.ts';
import { ask, RaftGroup } from '../raft/raft-group.ts';
import { CHROMIUM } from './chromium.ts';
import { DashboardTests, enterLine, untilBlocked } from './dashboard-browser.ts';

describeWith([CHROMIUM], 'the dashboard of a Raft member', () => {
  const tests = new DashboardTests();
  const group = new RaftGroup();
  const addresses = new Map<ServerProcess, string>();

  beforeAll(async () => {
    for (let i = 0; i < 3; i++) {
      const port = await freePort();
      // A long timeout keeps the leader in place while Chromium uses the CPU.
      const node = await group.add({ 'http-port': port, 'raft-election-timeout': 4000 });
      addresses.set(node, `http://127.0.0.1:${port}/dashboard/`);
    }
    await group.untilVoters(3);
  });
  afterEach(() => tests.closePages());
  afterAll(async () => {
    await tests.end();
    await group.removeAll();
  });

  const open = (node: ServerProcess, view: string) => tests.open(`${addresses.get(node)}#/${view}`);
  const follower = async () => group.others(await group.leader())[0];

  test('shows the leader, and the lag of its followers', async () => {
    const leader = await group.leader();
    const page = await open(leader, 'topology');
    await page.getByText('3 voters, 1 region.').waitFor();
    const region = page.getByRole('region', { name: 'Region 0' });
    await region.getByText('up to date').nth(1).waitFor();
    expect(await region.locator('.self').textContent()).toContain(`127.0.0.1:${leader.port}leader`);
    expect(await region.getByText('follower', { exact: true }).count()).toBe(2);
  });

  test('shows that the Raft log persists the data', async () => {
    const page = await open(await follower(), 'overview');
    const card = page.getByRole('region', { name: 'Persistence' });
    await card.getByText('Raft log on').waitFor();
    expect(await card.textContent()).not.toContain('AOF');
    expect(await page.getByRole('region', { name: 'Fsync by shard' }).count()).toBe(0);
  });

  test('writes and reads keys through a follower', async () => {
    const page = await open(await follower(), 'console');
    await (await enterLine(page, 'SET greeting hello')).getByText('OK').waitFor();
    await page.getByRole('link', { name: 'Keys' }).click();
    await page.getByRole('link', { name: 'greeting' }).click();
    await page.getByText('hello', { exact: true }).waitFor();
  });

  test('cancels a command that a follower has forwarded, also when its page closes', async () => {
    const leader = await (await group.leader()).connect();
    const page = await open(await follower(), 'console');
    const entry = await enterLine(page, 'BLPOP jobs 0');
    await enterLine(page, 'BLPOP jobs 0');
    await untilBlocked(leader, 2);
    await entry.getByRole('button', { name: 'Cancel' }).click();
    await entry.getByText('Cancelled.').waitFor();
    await untilBlocked(leader, 1);
    await page.close();
    await untilBlocked(leader, 0);
    await leader.must('RPUSH', 'jobs', 'job');
    expect(String(await leader.must('LPOP', 'jobs'))).toBe('job');
  });

  test('follows an election, and reports the loss of the majority', async () => {
    const [stopped, watched] = [await group.leader(), await follower()];
    const page = await open(watched, 'topology');
    await stopped.kill();
    const leader = await group.leader();
    await page.locator('.servers > li > .server').getByText(`127.0.0.1:${leader.port}`).waitFor();
    await page
      .locator('.broken', { hasText: `127.0.0.1:${stopped.port}` })
      .getByText('unreachable')
      .waitFor();
    expect(await ask(watched, 'SET', 'a', 1)).toBe('OK');
    await group.others(watched)[0].kill();
    await page.getByText('No leader', { exact: true }).waitFor();
    await page.getByRole('status').getByText('raft-no-majority').waitFor();
  });
});
