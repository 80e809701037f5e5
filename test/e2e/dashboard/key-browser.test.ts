/** The key browser: every data type, changes, hostile names and values. */
import type { Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import type { Argument, RespClient } from '../../support/resp-client.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { CHROMIUM } from './chromium.ts';
import { DashboardTests } from './dashboard-browser.ts';
import { answer, details } from './key-page.ts';

describeWith([CHROMIUM], 'the key browser', () => {
  const tests = new DashboardTests();
  let address: string;
  let client: RespClient;

  beforeAll(async () => {
    const started = await tests.startServer();
    address = `${started.address}#/keys`;
    client = await started.server.connect();
  });
  beforeEach(async () => {
    await client.must('FLUSHALL');
  });
  afterEach(() => tests.closePages());
  afterAll(() => tests.end());

  const openKey = (key: string) => tests.open(`${address}?key=${encodeURIComponent(key)}`);

  test('shows the values of every data type', async () => {
    const shown: readonly [type: string, create: Argument[], texts: string[]][] = [
      ['string', ['SET', 'a-string', '{"a":[1,2]}'], ['"a": [']],
      ['list', ['RPUSH', 'a-list', 'first', 'second'], ['2 elements', 'first', 'second']],
      ['hash', ['HSET', 'a-hash', 'colour', 'green'], ['1 field', 'colour', 'green']],
      ['set', ['SADD', 'a-set', 'one', 'two'], ['2 members', 'one', 'two']],
      ['zset', ['ZADD', 'a-zset', '1.5', 'one'], ['1 member', 'one', '1.5']],
      ['stream', ['XADD', 'a-stream', '1-1', 'colour', 'green'], ['1 entry', '1-1', 'colour: green']],
      ['array', ['ARSET', 'an-array', '9007199254740993', 'far'], ['1 element', '9007199254740993', 'far']],
      ['vector set', ['VADD', 'a-vector-set', 'VALUES', 2, 1, 0, 'east'], ['1 element', 'east']],
      ['suggestions', ['FT.SUGADD', 'a-dictionary', 'Oslo', 1, 'PAYLOAD', 'north'], ['1 suggestion', 'Oslo', 'north']],
      ['JSON', ['JSON.SET', 'a-document', '$', '{"id":9007199254740993}'], ['"id": 9007199254740993']],
    ];
    for (const [, create] of shown) await client.must(...create);
    const page = await tests.open(address);
    for (const [type, [, name], texts] of shown) {
      await page.getByRole('link', { name: String(name) }).click();
      await page.getByRole('heading', { name: String(name) }).waitFor();
      for (const text of [type, ...texts]) await details(page).getByText(text).first().waitFor();
    }
  });

  test('changes values, elements and expiry, and deletes keys', async () => {
    await client.must('SET', 'k', 'old');
    await client.must('HSET', 'h', 'field', 'old');
    const page = await openKey('k');
    await page.getByRole('button', { name: 'Edit' }).click();
    await answer(page, 'Save', 'new\nlines');
    expect(String(await client.must('GET', 'k'))).toBe('new\nlines');
    await page.getByRole('button', { name: 'Change expiry' }).click();
    await answer(page, 'Change', '100');
    expect(Number(await client.must('TTL', 'k'))).toBeGreaterThan(90);
    await page.getByRole('button', { name: 'Delete' }).click();
    await answer(page, 'Delete');
    expect(Number(await client.must('EXISTS', 'k'))).toBe(0);

    await page.getByRole('link', { name: 'h', exact: true }).click();
    await page.getByRole('button', { name: 'Edit' }).click();
    await answer(page, 'Save', 'new');
    await page.getByRole('button', { name: 'Add' }).click();
    await answer(page, 'Add', 'second', 'ä');
    expect(String(await client.must('HGET', 'h', 'field'))).toBe('new');
    expect(Buffer.from(String(await client.must('HGET', 'h', 'second')), 'latin1').toString()).toBe('ä');
  });

  test('edits a JSON document, and shows the values at a path', async () => {
    await client.must('JSON.SET', 'doc', '$', '{"old":1}');
    const page = await openKey('doc');
    await page.getByRole('button', { name: 'Edit' }).click();
    await answer(page, 'Save', '{ "list": [1.50, "two"] }');
    expect(await client.must('JSON.GET', 'doc')).toBe('{"list":[1.50,"two"]}');
    const path = page.getByRole('textbox', { name: 'JSONPath' });
    await path.fill('$.list[1]');
    await path.blur();
    await details(page)
      .getByText(/^\[\s+"two"\s+\]$/)
      .waitFor();
  });

  test('does not overwrite a concurrent change', async () => {
    await client.must('RPUSH', 'queue', 'first', 'second');
    const page = await openKey('queue');
    await page.getByRole('button', { name: 'Edit' }).first().click();
    await client.must('LPOP', 'queue');
    const dialog = page.getByRole('dialog');
    await dialog.getByRole('textbox').fill('changed');
    await dialog.getByRole('button', { name: 'Save' }).click();
    await dialog.getByText('Somebody else has changed this value').waitFor();
    expect(String(await client.must('LINDEX', 'queue', 0))).toBe('second');
  });

  test('shows hostile names and values as text', async () => {
    const script = '<img src=x onerror=alert(1)><script>alert(2)</script>';
    const bytes = Buffer.from([0, 255, 10, 97]);
    const reversed = 'user\u202egnp.exe';
    await client.must('SET', script, script);
    await client.must('HSET', bytes, script, bytes);
    await client.must('SET', Buffer.from(reversed), 'x');
    await client.must('SET', '', 'nameless');
    await client.must('SET', '__proto__', 'a prototype');
    const page = await tests.open(address);
    await page.getByRole('link', { name: script }).click();
    await details(page).locator('pre').getByText(script).waitFor();
    await page.getByRole('link', { name: '\\x00\\xff\\na' }).click();
    await details(page).getByRole('cell', { name: '\\x00\\xff' }).waitFor();
    await details(page).getByText(script).waitFor();
    await page.getByRole('link', { name: 'user\\xe2\\x80\\xaegnp.exe' }).waitFor();
    await page.getByRole('link', { name: '__proto__' }).click();
    await details(page).getByText('a prototype').waitFor();
    await page.getByRole('link', { name: 'empty name' }).click();
    await details(page).getByText('nameless').waitFor();
    expect(await page.locator('img[src=x]').count()).toBe(0);
  });

  test('deletes a key with a binary name', async () => {
    const name = Buffer.from([0, 255, 10, 97]);
    await client.must('SET', name, 'x');
    const page = await tests.open(address);
    await page.getByRole('link', { name: '\\x00' }).click();
    await page.getByRole('button', { name: 'Delete' }).click();
    await answer(page, 'Delete');
    await waitUntil('it is gone', async () => Number(await client.must('EXISTS', name)) === 0);
  });

  test('finds keys in another database, by a part of their name and by type', async () => {
    await client.must('SELECT', 5);
    for (let i = 0; i < 250; i++) await client.must('SET', `session:${i}`, 'x');
    await client.must('SADD', 'my-session-set', 'x');
    await client.must('SELECT', 0);
    const page = await tests.open(`${address}?db=5`);
    const rows = page.getByRole('region', { name: 'Keys' }).getByRole('listitem');
    await waitUntil('the first page', async () => (await rows.count()) === 100);
    const next = page.getByRole('button', { name: 'Next' });
    await next.click();
    await page.getByText('Page 2').waitFor();
    await next.click();
    await waitUntil('the last page', async () => (await rows.count()) === 51);
    expect(await next.isDisabled()).toBe(true);
    await page.getByRole('combobox', { name: 'Type' }).selectOption('set');
    await waitUntil('the only set', async () => (await rows.count()) === 1);
    await page.getByRole('combobox', { name: 'Type' }).selectOption('');
    await page.getByRole('searchbox').fill('session:24');
    await waitUntil('eleven keys', async () => (await rows.count()) === 11);
  });

  test('draws a short time series sample by sample, and a long one by buckets', async () => {
    await client.must('TS.ADD', 'heat', 0, 20, 'LABELS', 'room', 'hall');
    const page = await openKey('heat');
    await details(page).getByRole('img', { name: 'A chart of 1 points' }).locator('canvas').waitFor();
    await details(page).getByText('hall').waitFor();
    await client.must('TS.MADD', ...Array.from({ length: 4999 }, (_, i) => ['heat', i + 1, i % 7]).flat());
    await details(page).getByRole('button', { name: 'Reload' }).click();
    await details(page).getByRole('img', { name: 'A chart of 500 points' }).locator('canvas').waitFor();
  });

  test.each([
    ['CF.ADD sketch a', 'CF.ADD sketch b', 'Number of buckets'],
    ['CMS.INITBYDIM sketch 9 2', 'CMS.INCRBY sketch a 4321', '4321'],
    ['TOPK.RESERVE sketch 2', 'TOPK.ADD sketch frequent', 'frequent'],
    ['TDIGEST.CREATE sketch', 'TDIGEST.ADD sketch 1 2 3 4 8765.5 9999 9999 9999 9999', '8765.5'],
  ])('shows the sketch of %s', async (create, add, text) => {
    for (const line of ['DEL sketch', create, add]) await client.must(...line.split(' '));
    await details(await openKey('sketch'))
      .getByText(text)
      .waitFor();
  });

  test('looks for an item in a Bloom filter, and adds it', async () => {
    await client.must('BF.ADD', 'seen', 'other');
    const page = await openKey('seen');
    await details(page).getByText('Number of items inserted').waitFor();
    await page.getByRole('textbox', { name: 'Item' }).fill('ada');
    await page.getByRole('textbox', { name: 'Item' }).blur();
    await details(page).getByText('"ada" was never added.').waitFor();
    await details(page).getByRole('button', { name: 'Add', exact: true }).click();
    await answer(page, 'Add');
    await details(page).getByText('"ada" was probably added.').waitFor();
  });

  /**
   * Simulates a concurrent change: runs `command` just before any request of the page whose body contains `word`
   * reaches the server.
   */
  const interfere = (page: Page, word: string, command: Argument[]) =>
    page.route('**/pipeline', async (route) => {
      if (route.request().postData()?.includes(word)) await client.must(...command);
      await route.continue();
    });
  /** Fills the dialog "New key", and presses its button. */
  const addKey = async (page: Page, type: string, ...values: string[]) => {
    await page.getByRole('button', { name: 'New key' }).click();
    const dialog = page.getByRole('dialog');
    await dialog.getByLabel('Type').selectOption(type);
    for (const [i, value] of values.entries()) await dialog.getByRole('textbox').nth(i).fill(value);
    await dialog.getByRole('button', { name: 'Add' }).click();
    return dialog;
  };

  test('adds a key of each type with its expiry time', async () => {
    const page = await tests.open(address);
    for (const type of ['string', 'list', 'hash', 'set', 'zset', 'stream', 'JSON']) {
      await (await addKey(page, type, type, '5000', '1')).waitFor({ state: 'detached' });
      expect(Number(await client.must('TTL', type)), type).toBeGreaterThan(4000);
    }
  });

  test('adding a key does not modify one that another client creates concurrently', async () => {
    const page = await tests.open(address);
    await interfere(page, 'mine', ['RPUSH', 'k', 'theirs']);
    await (await addKey(page, 'list', 'k', '5000', 'mine')).getByText('already exists').waitFor();
    expect(String(await client.must('LRANGE', 'k', 0, -1))).toBe('theirs');
    expect(await client.must('TTL', 'k')).toBe(-1);
  });

  test('a key whose expiry time cannot be set is not added', async () => {
    const page = await tests.open(address);
    await client.must('ACL', 'SETUSER', 'default', '-pexpire');
    onTestFinished(async () => void (await client.must('ACL', 'SETUSER', 'default', '+@all')));
    await (await addKey(page, 'set', 'k', '5000', 'member')).getByText(/no permissions.*pexpire/i).waitFor();
    expect(await client.must('EXISTS', 'k')).toBe(0);
  });

  test.each<[string, Argument[], Argument[]]>([
    ['string', ['SET', 'k'], ['GET', 'k']],
    ['hash', ['HSET', 'k', 'field'], ['HGET', 'k', 'field']],
    ['sorted set', [], ['ZSCORE', 'k', 'member']],
    ['document', ['JSON.SET', 'k', '$'], ['JSON.GET', 'k']],
  ])('an edit of a %s does not overwrite a concurrent change made just before saving', async (type, start, read) => {
    const write = (value: number) => (type === 'sorted set' ? ['ZADD', 'k', value, 'member'] : [...start, value]);
    await client.must(...write(1.5));
    const page = await openKey('k');
    await details(page).getByRole('button', { name: /^Edit/ }).click();
    await interfere(page, '777', write(2.5));
    const dialog = page.getByRole('dialog');
    await dialog.getByRole('textbox').fill('777');
    await dialog.getByRole('button', { name: 'Save' }).click();
    await dialog.getByText('Somebody else has changed').waitFor();
    expect(String(await client.must(...read))).toBe('2.5');
    await page.unrouteAll();
    await client.must(...write(1.5));
    await answer(page, 'Save');
    expect(String(await client.must(...read))).toBe('777');
  });

  test('expands a long stream entry, and an entry with many fields', async () => {
    await client.must('XADD', 'events', 1, 'text', `${'x'.repeat(5000)}the end`);
    await client.must('XADD', 'events', 2, ...Array.from({ length: 30 }, (_, i) => [`field${i}`, i]).flat());
    const page = await openKey('events');
    for (const [id, hidden] of [
      ['1-0', 'the end'],
      ['2-0', 'field29: 29'],
    ]) {
      const row = page.getByRole('row', { name: id });
      expect(await row.textContent()).not.toContain(hidden);
      await row.getByRole('button', { name: 'Show all' }).click();
      await row.getByText(hidden).waitFor();
    }
  });

  test('pages through a long list', async () => {
    await client.must('RPUSH', 'long', ...Array.from({ length: 250 }, (_, i) => `element ${i}`));
    const page = await openKey('long');
    const text = details(page);
    await text.getByText('250 elements').waitFor();
    for (const first of ['element 100', 'element 200']) {
      await text.getByRole('button', { name: 'Next' }).click();
      await text.getByText(first).waitFor();
    }
    expect(await text.getByRole('button', { name: 'Next' }).isDisabled()).toBe(true);
  });
});
