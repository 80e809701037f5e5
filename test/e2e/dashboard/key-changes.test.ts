/** The key browser destroys nothing that the user has not asked it to destroy. */
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { CHROMIUM } from './chromium.ts';
import { DashboardTests } from './dashboard-browser.ts';
import { answer, details, expectNames, submit } from './key-page.ts';

describeWith([CHROMIUM], 'changes in the key browser', () => {
  const tests = new DashboardTests();
  let address: string;
  let client: RespClient;

  beforeAll(async () => {
    const started = await tests.startServer();
    address = `${started.address}#/keys?key=k`;
    client = await started.server.connect();
  });
  beforeEach(() => client.must('FLUSHALL').then(() => {}));
  afterEach(() => tests.closePages());
  afterAll(() => tests.end());

  const run = async (line: string) => String(await client.must(...line.split(' ')));

  test.each([
    ['HSET k 1 5', ['1', '7'], 'HGETALL k', '1,5', '1,5,2,7'],
    ['SADD k 1', ['1'], 'SMEMBERS k', '1', '1,2'],
    ['ZADD k 5 1', ['1', '7'], 'ZRANGE k 0 -1 WITHSCORES', '1,5', '1,5,2,7'],
    ['ARSET k 1 5', ['1', '7'], 'ARSCAN k 0 9', '1,5', '1,5,2,7'],
  ])('Add does not replace the element of %s', async (create, values, read, before, after) => {
    await run(create);
    const page = await tests.open(address);
    await details(page).getByRole('button', { name: 'Add' }).click();
    await (await submit(page, 'Add', ...values)).getByText('already exists').waitFor();
    expect(await run(read)).toBe(before);
    await answer(page, 'Add', '2');
    expect(await run(read)).toBe(after);
  });

  test('shows the time to live of a field, and Edit keeps it', async () => {
    await run('HSET k brief old lasting old');
    await run('HEXPIRE k 9000 FIELDS 1 brief');
    const expiry = await run('HPEXPIRETIME k FIELDS 2 brief lasting');
    const page = await tests.open(address);
    await page.getByRole('row', { name: 'lasting old never' }).waitFor();
    await page.getByRole('row', { name: 'brief old in 2 h' }).getByRole('button', { name: 'Edit' }).click();
    await answer(page, 'Save', 'new');
    await page.getByRole('row', { name: 'brief new in 2 h' }).waitFor();
    expect(await run('HPEXPIRETIME k FIELDS 2 brief lasting')).toBe(expiry);
  });

  test.each(['SET k 1', 'HSET k f 1', 'RPUSH k 1', 'ZADD k 1 m', 'ARSET k 0 1', 'JSON.SET k $ 1'])(
    'Edit keeps the time to live of the key of %s',
    async (create) => {
      await run(create);
      await run('EXPIRE k 9000');
      const expiry = await run('PEXPIRETIME k');
      const page = await tests.open(address);
      await details(page).getByRole('button', { name: 'Edit' }).click();
      await answer(page, 'Save', '777');
      await details(page).getByText('777').waitFor();
      expect(await run('PEXPIRETIME k')).toBe(expiry);
    },
  );

  test('refuses a time to live that would delete the key at once', async () => {
    await run('SET k v');
    const page = await tests.open(address);
    for (const seconds of ['0.0001', '0.001', '0', '-5', '1,5']) {
      await page.getByRole('button', { name: 'Change expiry' }).click();
      await (await submit(page, 'Change', seconds)).getByText('at least 1').waitFor();
      await answer(page, 'Cancel');
    }
    expect(await run('TTL k')).toBe('-1');
    await page.getByRole('button', { name: 'New key' }).click();
    await (await submit(page, 'Add', 'new', '0.001', 'v')).getByText('at least 1').waitFor();
  });

  test('says that the key is deleted with its last element', async () => {
    await run('SADD k only');
    const page = await tests.open(address);
    await expectNames(page, ['k']);
    await page.getByRole('row', { name: 'only' }).getByRole('button', { name: 'Delete' }).click();
    await page.getByRole('heading', { name: 'Delete the last member, and with it the key?' }).waitFor();
    await answer(page, 'Delete');
    await expectNames(page, []);
  });

  test('goes back when the only element of the last page is deleted', async () => {
    await client.must('ZADD', 'k', ...Array.from({ length: 100 }, (_, i) => [i, `early-${i}`]).flat(), 100, 'last');
    const page = await tests.open(address);
    await details(page).getByRole('button', { name: 'Next' }).click();
    await page.getByRole('row', { name: 'last' }).getByRole('button', { name: 'Delete' }).click();
    await answer(page, 'Delete');
    await page.getByRole('row', { name: 'early-99' }).waitFor();
    expect(await run('ZCARD k')).toBe('100');
  });
});
