/**
 * Tests AOF files of format 1, which identify each transaction with marker lines instead of the links of the current
 * format.
 */
import { expect, test } from 'vitest';
import { MemoryFiles } from '../journal/memory-files.ts';
import { incrementPath, JournalWorld } from './journal-world.ts';

const PART = '*1\r\n$5\r\nMULTI\r\n*2\r\n$6\r\nSELECT\r\n$2\r\n12\r\n*2\r\n$3\r\nDEL\r\n$0\r\n\r\n*1\r\n$4\r\nEXEC\r\n';
const FILES = [
  [
    '#SKEIN-AOF 1 0 2 1000000000000000 89abcdef 968ef49c\r\n',
    '#SKEIN 0 1000000000000051 51 1000000000000000 - 77046d21\r\n',
    '*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$2\r\n\x00\xff\r\n',
    '#SKEIN 0 1000000000000189 138 1000000000000000 72 be8391d9\r\n',
    PART,
    '#SKEIN-TX 1000000000000051 0:1000000000000123 1:1000000000000073\r\n',
  ],
  [
    '#SKEIN-AOF 1 1 2 1000000000000001 89abcdef 6b60c854\r\n',
    '#SKEIN 1 1000000000000139 138 1000000000000001 72 aec87277\r\n',
    PART,
    '#SKEIN-TX 1000000000000001 0:1000000000000123 1:1000000000000073\r\n',
  ],
];
const SET = '0 SET k \x00\xff';

function recover(contents: string[][]): JournalWorld {
  const { files } = new JournalWorld(new MemoryFiles(), 2);
  for (const shard of [0, 1]) files.setContent(incrementPath(shard), Buffer.from(contents[shard].join(''), 'latin1'));
  return new JournalWorld(files, 2);
}

test('a transaction that is torn in one file is dropped from both', () => {
  expect(recover([FILES[0], FILES[1].slice(0, -1)]).replayed).toEqual([[SET], []]);
});

test('new batches are appended to a format 1 file, and its header is upgraded to format 3', () => {
  const world = recover(FILES);
  world.unit([0, 1], 'new', 'v');
  world.tick();
  const files = world.files.afterPowerLoss(() => 0);
  expect(files.content(incrementPath(1)).toString()).toMatch(/^#SKEIN-AOF 3 /);
  const both = ['12 DEL ', '0 SET new v'];
  expect(new JournalWorld(files, 2).replayed).toEqual([[SET, ...both], both]);
});
