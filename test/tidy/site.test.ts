/**
 * Tests the project's own code for the documentation site: the reference generators and the link checker. `npm run
 * docs` builds the site itself.
 */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { anchorOf, deadLinks } from '../../docs/.vitepress/links.ts';
import { REFERENCES } from '../../docs/.vitepress/references.ts';

const headings = (text: string): string[] => Array.from(text.matchAll(/^#+ (.*)/gm), ([, heading]) => heading);

test('the reference of commands has those of the core and of features, with their syntax and categories', () => {
  const text = REFERENCES['commands']();
  expect(headings(text)).toEqual(expect.arrayContaining(['GET', 'CLIENT KILL', 'DEBUG', 'FEED READ', 'CLUSTER NODES']));
  expect(text).toMatch(
    /^`HSET key field value \[field value \.\.\.\]`\n\n.+\n\nSince 2\.0\.0 · .+ · @write @hash @fast$/m,
  );
});

test('the settings reference shows defaults with and without a config file, and marks startup-only settings', () => {
  const text = REFERENCES['settings']();
  expect(text).toMatch(/^### appendonly\n\n.+\n\nDefault: `no`, without a configuration file `yes` · yes \| no$/m);
  expect(text).toMatch(/^### raft-peers\n\n.+\n\nDefault: empty · .*at start/m);
});

test.each(Object.keys(REFERENCES))('each entry of the reference of %s has an anchor of its own', (name) => {
  const anchors = [name, ...headings(REFERENCES[name]()).map(anchorOf)];
  expect(anchors.filter((anchor, at) => anchors.indexOf(anchor) !== at)).toEqual([]);
});

test('the reference of db has signatures', () => {
  expect(REFERENCES['db']()).toContain('\nincr(key: Value): number\n');
});

test('links to missing pages, anchors and images are reported as dead', () => {
  const site = mkdtempSync(join(tmpdir(), 'skein-site-'));
  onTestFinished(() => rmSync(site, { recursive: true }));
  const alive = ['/', '../#top', '#here', 'page.html', '../chart.svg', 'https://example.com/'];
  const dead = ['other.html', '../#here', '#top', './', '/skein.conf'];
  const links = [...alive, ...dead].map((link) => `<a class="link" href="${link}">`).join('');
  mkdirSync(join(site, 'guide'));
  writeFileSync(join(site, 'index.html'), '<h1 id="top">');
  writeFileSync(join(site, 'chart.svg'), '');
  writeFileSync(join(site, 'guide/page.html'), `<h2 id="here">${links}<img src="gone.webp">`);
  expect(deadLinks(site)).toEqual([...dead, 'gone.webp'].map((link) => `/guide/page.html: ${link}`));
  expect(deadLinks(site, '/skein/')).toContain('/skein/guide/page.html: /');
  expect(deadLinks(site, '/skein/')).not.toContain('/skein/guide/page.html: ../#top');
});
