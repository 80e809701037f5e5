/**
 * Validates the files in deploy/ with the tools that consume them, and runs the commands that the Docker image and the
 * Helm chart would run. No container engine is needed.
 */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, globSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { SKEIN_VERSION } from '../../src/config/version.ts';
import { REFUSALS, UNCOUNTED_CODES } from '../../src/diagnosis/problems/error-rules.ts';
import { alertOf, RULES as PROBLEM_RULES } from '../../src/diagnosis/problems/problems.ts';
import { CORE_HEALTH } from '../../src/engine/stats/health.ts';
import { MetricText } from '../../src/features/http/metrics/metric-text.ts';
import { addReplicationMetrics } from '../../src/features/http/metrics/replication-metrics.ts';
import { FEATURES } from '../../src/features/list.ts';
import { canIsolateNetwork } from '../e2e/server/readme-commands.ts';
import { describeWith } from '../support/describe-with.ts';
import { run } from '../support/run-program.ts';
import { PROJECT_DIRECTORY, referenceProgram, SKEIN } from '../support/server-command.ts';
import { freePort, ServerGroup } from '../support/server-process.ts';
import { FILES, tlsOptions } from '../support/tls-server.ts';
import { TIMEOUT_MS, waitUntil } from '../support/wait-until.ts';

const home = mkdtempSync(join(tmpdir(), 'skein-deploy-'));
const servers = new ServerGroup();
afterAll(async () => {
  await servers.removeAll();
  rmSync(home, { recursive: true, force: true });
});

const read = (path: string): string => readFileSync(join(PROJECT_DIRECTORY, path), 'utf8');
const all = (text: string, pattern: RegExp): string[] => Array.from(text.matchAll(pattern), ([, found]) => found);
const tool = (name: string): string => referenceProgram('deploy-tools', name) ?? name;
const output = (name: string, line: string): string =>
  execFileSync(tool(name), line.split(' '), { cwd: PROJECT_DIRECTORY, encoding: 'utf8', stdio: 'pipe' });
const RULES = read('deploy/prometheus/alerts.yaml');
const CHART = 'deploy/helm/skein --set image.repository=image --set passwordSecret=secret';

/** Renders the chart with `values`, which may contain spaces. */
function render(values: string, chart = 'deploy/helm/skein'): string {
  const args = ['template', chart, '--set', `image.repository=image,passwordSecret=secret,${values}`];
  return execFileSync(tool('helm'), args, { cwd: PROJECT_DIRECTORY, encoding: 'utf8', stdio: 'pipe' });
}
const sizesOf = (objects: string): string =>
  all(objects, /(?:--workers,|--maxmemory,|SKEIN_DEFAULT_SHARDS, value:) "(.*?)"/g).join(' ');

test('each health failure reason has an alert, and each alert has a test and a runbook', () => {
  const checks = [...CORE_HEALTH, ...FEATURES.features.flatMap(({ health = [] }) => health)];
  expect(new Set(all(RULES, /reason="(.*?)"/g))).toEqual(new Set(checks.map(({ reason }) => reason)));
  const alerts = all(RULES, /- alert: (\w+)/g);
  expect(all(read('deploy/prometheus/alerts.test.yaml'), /- alertname: (\w+)/g)).toEqual(alerts);
  expect(all(read('docs/guide/runbooks.md'), /^## (\w+)/gm)).toEqual(alerts);
  expect(all(RULES, /runbooks\.md#(\w+)/g)).toEqual(alerts.map((name) => name.toLowerCase()));
});

test('an alert waits for longer than one event stays in its range', () => {
  const firingEarly = RULES.split('- alert: ')
    .slice(1)
    .filter((rule) => {
      const waitMinutes = Number(/for: (\d+)m/.exec(rule)?.[1] ?? 0);
      return all(rule, /\[(\d+)m\]/g).some((minutes) => Number(minutes) >= waitMinutes);
    });
  // For the first two, one event has damaged a copy of the data. The third uses a median, which ignores one event.
  const exceptions = ['SkeinRaftStaleDisk', 'SkeinDataOmitted', 'SkeinConnectionBlocked'];
  expect(firingEarly.map((rule) => rule.split('\n')[0])).toEqual(exceptions);
});

test('each alert corresponds to a problem of the diagnosis with the same severity, which the guide lists', () => {
  const alerts = [...RULES.matchAll(/- alert: (\w+).*?severity: (\w+)/gs)].map(([, name, level]) => `${name} ${level}`);
  const problems = PROBLEM_RULES.map(({ kind, severity }) => `${alertOf(kind)} ${severity}`);
  // A server that is down cannot be diagnosed.
  expect(alerts.sort()).toEqual([...problems, 'SkeinDown critical'].sort());
  const codes = Object.keys(REFUSALS).join('|');
  expect(all(RULES, /err.~"(.*?)"/g)).toEqual([codes, [...UNCOUNTED_CODES, codes].join('|')]);
  const guides = read('docs/guide/diagnosis.md') + read('docs/guide/health.md');
  expect(PROBLEM_RULES.filter(({ kind }) => !guides.includes(`\`${kind}\``))).toEqual([]);
});

/**
 * Renders the replication metrics from made-up INFO fields. test/e2e/health/broken-states.test.ts reads these metrics
 * from real replicas.
 */
function metricsOfReplicaWithReplica(): string {
  const metrics = new MetricText();
  const fields = { master_link_status: 'up', slave0: 'ip=::1,port=1,state=online,offset=0,lag=0' };
  addReplicationMetrics(metrics, new Map(Object.entries(fields)));
  return metrics.text;
}

test('the server exports every metric that the alert rules and the Grafana dashboard use', async () => {
  const port = await freePort();
  const skeinOptions = { workers: 1, shards: 1, raft: 'yes', 'raft-port': await freePort(), 'http-port': port };
  const server = await servers.start({ command: SKEIN, options: await tlsOptions(), skeinOptions });
  await (await server.connect()).call('PING');
  // The per-member Raft metrics exist only after the group has elected a leader.
  await waitUntil('readiness', async () => (await fetch(`http://127.0.0.1:${port}/readyz`)).ok, TIMEOUT_MS, 100);
  const metrics = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
  const known = all(metrics + metricsOfReplicaWithReplica(), /^# TYPE (\w+)/gm);
  // This metric is exported only under a container memory limit, so look for it in the source instead.
  if (read('src/features/http/metrics/info-metrics.ts').includes("'container_max_data_bytes'"))
    known.push('skein_container_max_data_bytes');
  const used = all(RULES + read('deploy/grafana/skein.json'), /\b((?:skein|redis)_\w+)/g);
  expect(used.length).toBeGreaterThan(30);
  expect(used.filter((name) => !known.includes(name))).toEqual([]);
});

/**
 * Starts `command` as PID 1 in new network and PID namespaces, with the container's paths mapped into a temporary
 * directory. Then runs the probes, writes a key, and checks that SIGTERM causes a clean exit.
 */
async function runAsContainer(command: string[], config: string, probes: string[][]): Promise<void> {
  const root = mkdtempSync(join(home, 'root-'));
  const inRoot = (text: string): string => text.replace(/\/(data|etc\/skein|run\/secrets)\b/g, `${root}$&`);
  for (const directory of ['/data', '/etc/skein', '/run/secrets']) mkdirSync(inRoot(directory), { recursive: true });
  writeFileSync(inRoot('/etc/skein/skein.conf'), inRoot(config));
  writeFileSync(inRoot('/run/secrets/password'), 'secret\n');
  const real = (words: string[]) =>
    words[0] === 'skein' ? [process.execPath, ...SKEIN.args, ...words.slice(1)] : words;
  const isolated = [
    '--net',
    '--pid',
    '--fork',
    '--kill-child',
    '--mount-proc',
    'sh',
    '-ec',
    'ip link set lo up; exec "$@"',
    'sh',
  ];
  const outer = spawn('unshare', [...isolated, ...real(command.map(inRoot))], { stdio: ['ignore', 'pipe', 'pipe'] });
  let log = '';
  for (const stream of [outer.stdout, outer.stderr]) stream.on('data', (chunk) => (log += chunk));
  const inside = (words: string[], file = inRoot('/run/secrets/password')) =>
    run('nsenter', ['--target', String(outer.pid), '--net', ...real(words)], '', { SKEIN_AUTH_FILE: file });
  try {
    await waitUntil('the start', () => log.includes('Ready to accept') || outer.exitCode !== null, 2 * TIMEOUT_MS);
    expect(log).toMatch(/PID: 1\n.*Ready to accept/s);
    for (const probe of probes) expect(await inside(probe), probe.join(' ')).toMatchObject({ code: 0 });
    expect((await inside(['skein', 'cli', 'set', 'a', 'b'], '')).stdout).toContain('NOAUTH');
    expect((await inside(['skein', 'cli', 'set', 'a', 'b'])).stdout).toBe('OK\n');
    const closed = once(outer, 'close');
    process.kill(Number(execFileSync('pgrep', ['-P', String(outer.pid)], { encoding: 'utf8' })), 'SIGTERM');
    expect(await closed, log).toEqual([0, null]);
  } finally {
    outer.kill('SIGKILL');
  }
}

describeWith(
  [...['helm', 'promtool', 'actionlint', 'docker-compose'].map(tool), 'systemd-analyze'],
  'their own tools',
  () => {
    test('the promtool tests pass: each alert fires and resolves', () => {
      expect(output('promtool', 'test rules deploy/prometheus/alerts.test.yaml')).toContain('SUCCESS');
    });

    test('actionlint accepts the workflows', () => {
      const files = globSync('.github/workflows/*.yml', { cwd: PROJECT_DIRECTORY });
      expect(output('actionlint', `-shellcheck ${tool('shellcheck')} ${files.join(' ')}`)).toBe('');
    });

    test.each(['skein.service', 'skein-backup.service', 'skein-backup.timer'])(
      'systemd accepts %s without a warning',
      async (unit) => {
        const { code, stderr } = await run('systemd-analyze', [
          'verify',
          join(PROJECT_DIRECTORY, 'deploy/systemd', unit),
        ]);
        expect(stderr).not.toContain(unit);
        expect(code).toBe(0);
      },
    );

    test('the commands of the backup timer and of the backup job write a backup', async () => {
      const options = { requirepass: 'secret', ...(await tlsOptions()) };
      const server = await servers.start({ command: SKEIN, options });
      const root = mkdtempSync(join(home, 'backup-'));
      mkdirSync(join(root, 'skein-backup'));
      writeFileSync(join(root, 'password'), 'secret\n');
      const secrets = { 'ca.crt': FILES.authority.cert, 'tls.crt': FILES.client.cert, 'tls.key': FILES.client.key };
      for (const [name, path] of Object.entries(secrets)) cpSync(path, join(root, name));
      const [ofUnit] = all(read('deploy/systemd/skein-backup.service'), /ExecStart=\/bin\/sh -c '(.*)'/g);
      const values = 'backup.enabled=true,tls.secret=certificate,tls.authClients=true';
      const [ofJob] = all(output('helm', `template skein ${CHART},${values}`), /- >-\n(.*?)\n +resources/gs);
      const inUnit = ofUnit.replace(/%[Sd]/g, root).replace(/([$%])\1/g, '$1');
      const inJob = ofJob.replace(/\s+/g, ' ').replace(/\/(backup|run\/secrets)\//g, `${root}/`);
      for (const line of [`${inUnit} -p ${server.port}`, `${inJob} -h 127.0.0.1 -p ${options['tls-port']}`]) {
        const command = line.replace('exec skein', `exec ${SKEIN.program} ${SKEIN.args[0]}`);
        expect((await run('sh', ['-ec', command])).stdout).toMatch(/^Wrote 0 keys to .*\/[A-Z][a-z]{2}\.rdb/);
      }
    });

    // This test only renders the chart.
    test('the chart has a backup job, a ServiceMonitor, pod labels and a spread over zones', () => {
      const values = `${CHART},raft.enabled=true,backup.enabled=true,serviceMonitor.enabled=true,podLabels.team=shop`;
      output('helm', `lint --strict ${values},tls.secret=certificate`);
      const objects = output('helm', `template ${values}`);
      for (const line of ['kind: CronJob', 'kind: ServiceMonitor', 'whenUnsatisfiable: ScheduleAnyway'])
        expect(objects).toContain(`${line}\n`);
      expect(all(objects, /(team: shop)/g)).toHaveLength(3);
    });

    test('helm accepts the chart, but not without a password', () => {
      output('helm', `lint --strict ${CHART}`);
      expect(output('helm', `template ${CHART}`)).toContain(`image:${SKEIN_VERSION}`);
      expect(() => output('helm', `template ${CHART} --set passwordSecret=`)).toThrow('Set passwordSecret');
    });

    // This test only renders the chart. `npm run test:long -- containers` starts the group.
    test('the chart gives a Raft group the names of its pods, and a disruption budget', () => {
      const group = `${CHART} --set raft.enabled=true`;
      output('helm', `lint --strict ${group}`);
      const objects = output('helm', `template skein ${group} --namespace shop`);
      const peers = [0, 1, 2].map((pod) => `skein-${pod}.skein-pods.shop.svc`);
      for (const line of [`raft-peers ${peers}`, 'serviceName: skein-pods', 'replicas: 3', 'maxUnavailable: 1'])
        expect(objects).toContain(`${line}\n`);
      expect(() => output('helm', `template ${group} --set raft.members=2`)).toThrow('at least 3');
    });

    // This test only renders the chart. `npm run test:long -- containers` starts a group with TLS.
    test('with a certificate, the chart has no port without TLS', () => {
      const objects = output('helm', `template ${CHART} --set tls.secret=certificate`);
      for (const line of ['port 0', 'tls-port 6379', 'tls-cluster yes', 'http-tls yes', 'name: "certificate"'])
        expect(objects).toContain(` ${line}\n`);
      expect(all(objects, /httpGet: .*scheme: (\w+)/g)).toEqual(['HTTPS', 'HTTPS', 'HTTPS']);
      expect(all(objects, /key: \S+, path: ([\w.]+)/g)).toEqual(all(objects, /-file \/run\/secrets\/(\S+)/g));
    });

    test('the chart turns on string compression only if asked', () => {
      expect(render('stringCompression=true')).toContain(' string-compression yes\n');
      const restore = render('stringCompression=true,restore.args={--before-flush}');
      expect(restore).toContain('"--string-compression","yes"');
      expect(render('raft.enabled=true')).not.toContain('string-compression');
    });

    test.each([
      ['tls.enabled=true', "'enabled' not allowed"],
      ['replicaCount=3', "'replicaCount' not allowed"],
      ['resources.limit.memory=4Gi', "'limit' not allowed"],
      ['resources.limits.memory=4GB', '/resources/limits/memory'],
      ['raft.enabled=yes', '/raft/enabled'],
      ['archive.keep=6m', '/archive/keep'],
      ['config=maxmemory 4gb', 'does not fit into the memory limit of 1Gi'],
      ['config=maxmemory 1Gi', 'such as 512mb'],
      ['resources.limits.memory=256Mi', 'no room for data'],
    ])('the chart rejects %s', (values, reason) => {
      expect(() => render(values)).toThrow(reason);
    });

    test.each([
      ['config=maxmemory-policy allkeys-lru', '1 286mb 1'],
      ['config=maxmemory 1mb\n MAXMEMORY\t"500MB"\r\n# maxmemory 3mb', '1 500MB 1'],
      ['config=maxmemory 0', '1 0 1'],
      ['config=workers 3', '3 180mb 3'],
      ['config=raft-regions 4', '1 286mb 4'],
      ['config=repl-backlog-size 171mb', '1 186mb 1'],
      ['resources.requests.cpu=250m,resources.limits.memory=1073741824', '1 286mb 1'],
      ['resources.limits.cpu=2500m,resources.limits.memory=1.5G', '2 472mb 2'],
      ['resources.requests.cpu=96,resources.limits.memory=64Gi', '60 35111mb 16'],
      ['resources.limits=null', '1 286mb 1'],
      ['resources=null', '1 0 1'],
    ])('with %j, workers, maxmemory and the shards of a new data set are %s', (values, expected) => {
      expect(sizesOf(render(values))).toBe(expected);
    });

    test("the guide's table has the values that the chart derives", () => {
      const rows = [...read('docs/guide/deployment.md').matchAll(/^\| (\d+) \| (\d+Gi) \| (\d+mb) \|$/gm)];
      expect(rows).toHaveLength(3);
      for (const [, cpus, memory, maxmemory] of rows) {
        const objects = render(`resources.requests.cpu=${cpus},resources.limits.memory=${memory}`);
        expect(sizesOf(objects)).toBe(`${cpus} ${maxmemory} ${cpus}`);
      }
    });

    // `helm upgrade --reuse-values` renders the chart with the values.yaml of the installed version.
    test('the chart renders the same objects if values.yaml lacks its later values', () => {
      const chart = mkdtempSync(join(home, 'chart-'));
      cpSync(join(PROJECT_DIRECTORY, 'deploy/helm/skein'), chart, { recursive: true });
      const later =
        /^(backup|archive|restore|serviceMonitor|affinity|usersSecret|stringCompression|extra\w+|\w+Name):.*\n( .*\n)*/gm;
      writeFileSync(join(chart, 'values.yaml'), read('deploy/helm/skein/values.yaml').replace(later, ''));
      const enabled = ['backup', 'archive', 'serviceMonitor'].map((name) => `${name}.enabled=true`);
      for (const values of ['raft.enabled=true', ...enabled, 'restore.args={--before-flush}'])
        expect(render(values, chart)).toBe(render(values));
    });

    test("the restore job gets the server's settings for its files", () => {
      const objects = render('config=databases 32\ndbfilename shop.rdb,restore.args={--before-flush}');
      expect(objects).toContain('["skein","restore","--dir","/data","--databases","32","--dbfilename","shop.rdb"]');
    });

    test('the chart runs as a given user, or as one that the platform picks, but not as root', () => {
      const ids = (value: string) =>
        all(output('helm', `template ${CHART},userId=${value}`), /(?:runAsUser|Group): (.*)/g);
      expect(ids('null')).toEqual(['1000', '1000', '1000']);
      expect(ids('1000650000')).toEqual(['1000650000', '1000650000', '1000650000']);
      expect(ids('auto')).toEqual([]);
      for (const wrong of ['0', 'root']) expect(() => ids(wrong)).toThrow('above 0');
    });

    test.runIf(canIsolateNetwork())("the image's command with Compose arguments passes its health checks", async () => {
      const { services } = JSON.parse(output('docker-compose', '-f deploy/docker/compose.yaml config --format json'));
      const [check, entry] = all(read('deploy/docker/Dockerfile'), /(?:CMD|ENTRYPOINT) (\[.*\])/g).map((text) =>
        JSON.parse(text),
      );
      // Use a long timeout, because Docker retries a health check that times out, whereas this test does not.
      const patient = [check, services.skein.healthcheck.test.slice(1)].map((words) => [...words, '--timeout', '60']);
      expect(check).toContain('--live');
      await runAsContainer([...entry, ...services.skein.command], read('deploy/docker/skein.conf'), patient);
    });

    test.runIf(canIsolateNetwork())("the chart's command and configuration pass the chart's probes", async () => {
      const objects = output('helm', `template ${CHART}`);
      const [config] = all(objects, /skein\.conf: \|\n((?: {4}.*\n)+)/g);
      const [port] = all(objects, /name: http, containerPort: (\d+)/g);
      const probes = [...new Set(all(objects, /httpGet: \{path: (\S+), port: http/g))].map((path) => [
        ...[process.execPath, '--eval'],
        `fetch('http://127.0.0.1:${port}${path}').then(({ ok }) => process.exit(ok ? 0 : 1))`,
      ]);
      expect(probes).toHaveLength(2);
      await runAsContainer(
        all(objects, /command: \[(.*)\]/g)[0]
          .replaceAll('"', '')
          .split(', '),
        config,
        probes,
      );
    });
  },
);
