/** Scripts that compute and call no command: the time from the request to the reply. */
import { cpuMicros } from '../../support/compare-servers.ts';
import type { Task } from './script-task.ts';

interface Computation {
  readonly name: string;
  readonly script: string;
  /** How often one measurement runs it, for about 0.1 s on stock Redis or more: CPU time is counted in steps of 10 ms. */
  readonly runs: number;
}

const COMPUTATIONS: readonly Computation[] = [
  {
    name: 'primes below 200,000',
    runs: 5,
    script: `
      local composite, count = {}, 0
      for i = 2, 200000 do
        if not composite[i] then
          count = count + 1
          for j = i * i, 200000, i do composite[j] = true end
        end
      end
      return count`,
  },
  {
    name: 'fib(27)',
    runs: 8,
    script: `
      local function fib(n) if n < 2 then return n end return fib(n - 1) + fib(n - 2) end
      return fib(27)`,
  },
  {
    name: '10,000,000 additions',
    runs: 4,
    script: `local sum = 0 for i = 1, 10000000 do sum = sum + i end return tostring(sum)`,
  },
  {
    name: 'table.insert and remove, 1,000,000 times',
    runs: 1,
    script: `
      local list = {}
      for i = 1, 1000000 do table.insert(list, i) end
      for i = 1, 1000000 do table.remove(list) end
      return #list`,
  },
  {
    name: 'string.format, 100,000 times',
    runs: 3,
    script: `
      local length = 0
      for i = 1, 100000 do length = length + #string.format('%s:%d:%.2f', 'user', i, i / 3) end
      return length`,
  },
  {
    name: 'gsub of 100 kB, 10 times',
    runs: 10,
    script: `
      local text, count = string.rep('the words of a text ', 5000), 0
      for i = 1, 10 do
        local changed, found = string.gsub(text, 'text', 'book')
        count = count + found
      end
      return count`,
  },
  {
    name: 'pcall that fails, 100,000 times',
    runs: 5,
    script: `
      local function fail() error('no') end
      local failed = 0
      for i = 1, 100000 do if not pcall(fail) then failed = failed + 1 end end
      return failed`,
  },
];

const JSON_RUNS: readonly Computation[] = [
  {
    name: 'cjson.decode of 10 KiB, 500 times',
    runs: 3,
    script: `local count for i = 1, 500 do count = #cjson.decode(ARGV[1]) end return count`,
  },
  {
    name: 'cjson.encode of 10 KiB, 500 times',
    runs: 3,
    script: `local data, size = cjson.decode(ARGV[1]) for i = 1, 500 do size = #cjson.encode(data) end return size`,
  },
];

/** 10 KiB of JSON as applications store it: objects with short strings, numbers, a list and an object inside. */
function sampleJson(): string {
  const users: object[] = [];
  for (let id = 1; JSON.stringify(users).length < 10 * 1024; id++) {
    const address = { street: `${id} Long Road`, city: 'Zürich', zip: 8000 + id };
    users.push({ id, name: `user ${id}`, active: id % 3 > 0, score: id / 7, tags: ['new', 'paid', '"a"'], address });
  }
  return JSON.stringify(users);
}

export function computationTasks(): Task[] {
  return COMPUTATIONS.map((computation) => task('computations', computation, []));
}

export function jsonTasks(): Task[] {
  const json = Buffer.from(sampleJson());
  return JSON_RUNS.map((computation) => task('cjson', computation, [json]));
}

function task(part: string, { name, script, runs }: Computation, data: readonly Buffer[]): Task {
  return {
    part,
    names: [name],
    inMs: true,
    run: async ({ process }) => {
      const client = await process.connect();
      const sha = String(await client.must('SCRIPT', 'LOAD', script));
      const cpuBefore = cpuMicros(process.pid);
      const began = performance.now();
      for (let i = 0; i < runs; i++) await client.must('EVALSHA', sha, 0, ...data);
      const seconds = (performance.now() - began) / 1000;
      const spent = cpuMicros(process.pid) - cpuBefore;
      client.close();
      return [{ perSecond: runs / seconds, cpuMicros: spent / runs }];
    },
  };
}
