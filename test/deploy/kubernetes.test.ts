/**
 * Installs and upgrades the chart in a real control plane that enforces the Pod Security level `restricted`, and runs
 * the commands of docs/guide/deployment.md verbatim. The pods are plain processes (process-nodes.ts).
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { canIsolateNetwork } from '../e2e/server/readme-commands.ts';
import { describeWith } from '../support/describe-with.ts';
import { PROJECT_DIRECTORY } from '../support/server-command.ts';
import { FILES } from '../support/tls-server.ts';
import { TIMEOUT_MS, waitUntil } from '../support/wait-until.ts';
import { ControlPlane, NAMESPACE, TOOLS } from './control-plane.ts';
import { CORE, ProcessNodes } from './process-nodes.ts';

/** The commit of the chart's previous version. Update it with each release. */
const PREVIOUS_CHART = '89eca079';
const CHART = 'deploy/helm/skein';
const OLD_CHART = `previous/${CHART}`;
const REQUIRED = 'image.repository=skein-server,passwordSecret=skein';
const [ONE, GROUP, TLS] = ['raft.enabled=false', 'raft.enabled=true', 'tls.secret=certificate'];
/** The values of a release whose pods no node accepts, for tests that need no process. */
const IDLE = `${REQUIRED},nodeSelector.pool=none`;
const WAIT = '--wait --timeout 5m';
const GUIDE = readFileSync(join(PROJECT_DIRECTORY, 'docs/guide/deployment.md'), 'utf8');
const LONG = { timeout: 20 * TIMEOUT_MS };

let plane: ControlPlane;
let nodes: ProcessNodes;

const sh = (script: string): Promise<string> => plane.shell(`${nodes.kubectl}\n${script}`);
const install = (values: string, options = '', chart = CHART) =>
  sh(`helm install skein ${chart} --set '${values}' ${options}`);
const upgrade = (values: string, options = '') => sh(`helm upgrade skein ${CHART} --set '${values}' ${options}`);
const cli = async (line: string, pod = 'skein-0') => (await sh(`kubectl exec ${pod} -- skein cli ${line}`)).trim();
const shardsOf = async (pod: string) => /^shards:(\d+)/m.exec(await cli('info', pod))![1];
const pod = (name: string) => plane.api('GET', `${CORE}/pods/${name}`);
const statefulSet = () => plane.api('GET', `/apis/apps/v1/namespaces/${NAMESPACE}/statefulsets/skein`);
const commandOf = async () => (await statefulSet()).spec.template.spec.containers[0].command.join(' ');
const until = (what: string, condition: () => Promise<boolean>) => waitUntil(what, condition, 2 * TIMEOUT_MS, 250);

/** Returns the guide's only block of commands that contains `text`. */
function block(text: string): string {
  const blocks = Array.from(GUIDE.matchAll(/^```sh\n(.*?)^```$/gms), ([, commands]) => commands);
  const found = blocks.filter((commands) => commands.includes(text));
  expect(found, text).toHaveLength(1);
  return found[0];
}

async function serversAreReady(count: number): Promise<void> {
  await until(`${count} servers`, async () => (await statefulSet()).status.readyReplicas === count);
}

/** Marks the first pods of an idle release as ready. */
async function markReady(count: number): Promise<void> {
  const status = { conditions: [{ type: 'Ready', status: 'True' }] };
  for (let i = 0; i < count; i++)
    await until(
      'the pod',
      async () => (await plane.api('PATCH', `${CORE}/pods/skein-${i}/status`, { status })) !== null,
    );
}

/** Waits until the archive has a timeline that reaches the present, and returns that time. */
async function archivedTime(): Promise<string> {
  const now = new Date();
  await until('the archiver', async () => {
    const metrics = await sh('kubectl exec deploy/skein-backup -- cat /tmp/archive.prom');
    return Number(/^skein_archive_complete_timestamp_seconds (.*)/m.exec(metrics)![1]) * 1000 > now.getTime();
  });
  return now.toISOString();
}

/** Stops the servers and runs the restore job. Returns its log. */
async function restore(args: string): Promise<string> {
  await sh(block('--replicas 0'));
  return sh(`ARGS=${args}\n${block('helm get values')}`);
}

/** Takes a backup with the guide's commands, and returns the day in its name. */
async function backUp(): Promise<string> {
  expect(await sh(block('backup-now'))).toContain('Timeline');
  return /(\w{3})\.rdb$/m.exec(await sh('tar -tf backups.tar'))![1];
}

function withRunningPods(): void {
  test('a server with an archive and users is restored from each source', LONG, async () => {
    await sh(`PASSWORD=shopping\n${block('skein-users')}`);
    const stores = 'backup.enabled=true,archive.enabled=true';
    await install(`${REQUIRED},${stores},usersSecret=skein-users,resources.requests.cpu=3`, WAIT);
    expect(await shardsOf('skein-0')).toBe('3');
    expect(await cli('config get workers')).toBe('workers\n3');
    expect(await cli('config get maxmemory')).toBe(`maxmemory\n${180 * 2 ** 20}`);
    expect(await cli('--user shop --pass shopping set cart:1 first')).toBe('OK');
    expect(await cli('--user shop --pass shopping get other')).toContain('NOPERM');
    expect(await sh('kubectl exec skein-0 -- env -u SKEIN_AUTH_FILE skein cli ping || true')).toContain('NOAUTH');

    const day = await backUp();
    await cli('set cart:1 second');
    const time = await archivedTime();
    await cli('del cart:1');
    await archivedTime();
    expect(await sh(`KEY=cart:1 TIME=${time}\n${block('--history')}`)).toContain('deleted by DEL');
    expect(await cli('get cart:1')).toBe('second');
    await cli('set cart:1 third');
    await cli('flushall');
    await archivedTime();
    await sh('kubectl exec deploy/skein-backup -- sh -c "rm /backup/*.rdb"');
    await sh(/`(kubectl exec -i deploy\/skein-backup -- tar .*?)`/.exec(GUIDE)![1]);

    for (const [args, log, value] of [
      ['--before-flush', 'Restored 1 key', 'third'],
      [`/archive,--until,${time}`, 'Restored 1 key', 'second'],
      ['/backup/Missing.rdb', 'does not exist', 'second'],
      [`/backup/${day}.rdb`, 'Restored 1 key', 'first'],
    ]) {
      expect(await restore(args)).toContain(log);
      await sh(block('--replicas 1'));
      await serversAreReady(1);
      expect(await cli('get cart:1'), args).toBe(value);
    }
    await archivedTime();

    // The data set keeps its shards when the resources change.
    await upgrade('resources.requests.cpu=1', `--reuse-values ${WAIT}`);
    expect([await shardsOf('skein-0'), await cli('config get workers')]).toEqual(['3', 'workers\n1']);
  });

  test('a group is restored with its users, also onto a new volume', LONG, async () => {
    await install(`${REQUIRED},${GROUP},backup.enabled=true,archive.enabled=true`, WAIT);
    await cli('set kept first');
    await cli("acl setuser reader on '>reading' '~*' +get");
    const day = await backUp();
    await cli('set kept second');
    const startWith = async (value: string) => {
      // The guide's commands run one by one in a terminal, which continues after a failure.
      await sh(`set +e\n${block('--replicas 3')}`);
      await serversAreReady(3);
      for (const name of ['skein-0', 'skein-1', 'skein-2']) expect(await cli('get kept', name)).toBe(value);
    };

    expect(await restore('/backup/Missing.rdb')).toContain('does not exist');
    await startWith('second');
    await archivedTime();
    await cli('set kept third');
    await cli('flushall');
    await archivedTime();
    expect(await restore('/archive,--before-flush')).toContain('Restored 1 key');
    await startWith('third');

    await sh(`${block('--replicas 0')}\nkubectl delete pvc data-skein-0`);
    const job = block('helm get values').replace('-s templates', '--set restore.newVolume=true $&');
    expect(await sh(`ARGS=/backup/${day}.rdb\n${job}`)).toContain('Restored 1 key');
    await startWith('first');
    await sh(`DAY=${day}\n${block('ACL SETUSER')}`);
    expect(await cli('--user reader --pass reading get kept', 'skein-1')).toBe('first');
  });

  test('the archiver and the backup job reach a server that requires certificates', LONG, async () => {
    const { authority, server } = FILES;
    const files = `--from-file=ca.crt=${authority.cert},tls.crt=${server.cert},tls.key=${server.key}`;
    await sh(`kubectl create secret generic certificate ${files}`);
    await install(`${REQUIRED},${TLS},tls.authClients=true,backup.enabled=true,archive.enabled=true`, WAIT);
    expect(await backUp()).toMatch(/^[A-Z]/);
  });

  test.each([
    [ONE, '--reuse-values', 256],
    [ONE, '', 286],
    [GROUP, '--reuse-values', 256],
    [GROUP, '', 286],
  ])('the previous chart with %s is upgraded with %j, and keeps its data', LONG, async (mode, option, maxmemoryMb) => {
    await install(`${REQUIRED},${mode}`, WAIT, OLD_CHART);
    await cli('set kept yes');
    const shards = await shardsOf('skein-0');
    const stores = 'backup.enabled=true,archive.enabled=true';
    await upgrade(option ? stores : `${REQUIRED},${mode},${stores}`, `${option} ${WAIT}`);
    if (mode === GROUP) {
      // A member with a new volume takes the group's number of shards.
      await sh('kubectl delete pvc/data-skein-0 pod/skein-0');
      await sh('kubectl wait --for=create pod/skein-0; kubectl wait --for=condition=ready pod/skein-0 --timeout 5m');
    }
    expect([await cli('get kept'), await shardsOf('skein-0')]).toEqual(['yes', shards]);
    expect(await cli('config get maxmemory')).toBe(`maxmemory\n${maxmemoryMb * 2 ** 20}`);
  });

  test('more storage and memory change nothing until the volumes are enlarged as in the guide', LONG, async () => {
    await install(`${REQUIRED},${GROUP}`, WAIT);
    const state = async () => [await sh('kubectl get configmap skein -o yaml'), (await pod('skein-2')).metadata.uid];
    const before = await state();
    const more = 'resources.limits.memory=8Gi,config=maxmemory 4gb';
    await expect(upgrade(`${more},storage.size=16Gi`, '--reuse-values')).rejects.toThrow('--cascade=orphan');
    await sh(block('--cascade=orphan'));
    await serversAreReady(3);
    expect(await state()).toEqual(before);
    expect(await sh('kubectl get pvc -o jsonpath={..spec..storage}')).toBe('16Gi 16Gi 16Gi');
    await upgrade(more, '--reuse-values');
    expect(await commandOf()).toContain('--maxmemory 4gb');
  });

  test('the restore job waits while the server runs on its node', LONG, async () => {
    await install(`${REQUIRED},nodeSelector.kubernetes\\.io/hostname=a`, WAIT);
    await sh(`ARGS=--before-flush\n${block('helm get values').split('kubectl wait')[0]}`);
    const reasons = () => sh('kubectl get pods -l job-name -o jsonpath={..message}');
    await until('the scheduler', async () => (await reasons()).includes('anti-affinity'));
  });
}

function withoutRunningPods(): void {
  test.each([
    [GROUP, 3, [ONE, `${GROUP},raft.members=7`], 'raft.members=3'],
    [`${GROUP},raft.members=5`, 5, [GROUP], 'raft.members=5'],
    [ONE, 1, [GROUP], 'one server'],
    [`${GROUP},${TLS}`, 3, [GROUP], 'cannot turn TLS on or off'],
    [GROUP, 3, [`${GROUP},${TLS}`], 'cannot turn TLS on or off'],
    ['storage.size=8192Mi', 1, ['storage.size=4Gi', 'storage.className=fast'], 'storage.size=8Gi'],
    ['archive.enabled=true,archive.size=64Gi', 1, ['archive.enabled=true'], 'cannot shrink'],
    ['backup.enabled=true', 1, ['backup.enabled=true,backup.className=cold'], 'change its class'],
    [ONE, 1, ['restore.args={--before-flush}'], 'only for `helm template'],
  ])('a release with %s and %i pods is never upgraded to %j', async (before, pods, changes, reason) => {
    await install(`${IDLE},${before}`);
    await markReady(pods);
    for (const after of changes) await expect(upgrade(`${IDLE},${after},confirmRevision=2`)).rejects.toThrow(reason);
    expect(await upgrade(`${IDLE},${before},image.tag=next`)).toContain('REVISION: 2');
  });

  test.each([
    [TLS, ONE, 1, 'turns TLS off', CHART],
    [`${TLS},tls.authClients=true`, TLS, 1, 'need no certificate', CHART],
    [GROUP, GROUP, 2, 'Only 2 of 3', CHART],
    ['resources.limits.memory=4Gi', ONE, 1, 'from 2093mb to the 286mb', CHART],
    ['config=maxmemory 600mb', ONE, 1, 'from 600mb to the 286mb', OLD_CHART],
    ['config=timeout 5', 'config=timeout 5', 1, 'from no limit to the 286mb', OLD_CHART],
  ])(
    'an upgrade from %s to %s with %i ready pods needs its confirmation',
    async (before, after, ready, reason, chart) => {
      await install(`${IDLE},${before}`, '', chart);
      await markReady(ready);
      await expect(upgrade(`${IDLE},${after}`)).rejects.toThrow(new RegExp(`${reason}.*confirmRevision=2`));
      await expect(upgrade(`${IDLE},${after},confirmRevision=7`)).rejects.toThrow(reason);
      expect(await upgrade(`${IDLE},${after},confirmRevision=2`)).toContain('REVISION: 2');
    },
  );

  test('an upgrade that the API server rejects halfway leaves maxmemory as it was', async () => {
    await install(IDLE);
    const wrong = 'resources.limits.memory=8Gi,config=maxmemory 4gb,extraVolumeMounts[0].name=none';
    await expect(upgrade(`${IDLE},${wrong}`)).rejects.toThrow('StatefulSet');
    expect(await commandOf()).toContain('--maxmemory 286mb');
  });

  test('an unknown value of the previous chart stops the upgrade until it is removed', async () => {
    await install(`${IDLE},replicaCount=3,tls.enabled=true`, '', OLD_CHART);
    await expect(upgrade('image.tag=next', '--reuse-values')).rejects.toThrow("'replicaCount' not allowed");
    await sh(`helm get values skein -o yaml | grep -vE 'replicaCount|tls|enabled' >values.yaml
      helm upgrade skein ${CHART} -f values.yaml`);
    expect(await commandOf()).toContain('--maxmemory 286mb');
  });

  test('the pod options reach the pods', async () => {
    const term = { topologyKey: 'rack', labelSelector: { matchLabels: { app: 'noisy' } } };
    const nodeSelectorTerms = [{ matchExpressions: [{ key: 'disk', operator: 'Exists' }] }];
    const nodeAffinity = { requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms } };
    const values = {
      affinity: { nodeAffinity, podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [term] } },
      priorityClassName: 'high',
      serviceAccountName: 'cache',
      image: { pullPolicy: 'Always' },
      extraEnv: [{ name: 'TZ', value: 'UTC' }],
      extraVolumes: [{ name: 'scratch', emptyDir: {} }],
      extraVolumeMounts: [{ name: 'scratch', mountPath: '/scratch' }],
    };
    await sh('kubectl create priorityclass high --value 1000; kubectl create serviceaccount cache');
    await install(`${IDLE},${GROUP},backup.enabled=true`, `-f - <<<'${JSON.stringify(values)}'`);
    await until('the pods', async () => (await plane.api('GET', `${CORE}/pods`)).items.length === 4);
    for (const { spec } of (await plane.api('GET', `${CORE}/pods`)).items) {
      expect(spec).toMatchObject({ priority: 1000, serviceAccountName: 'cache', affinity: { nodeAffinity } });
      expect(spec.containers[0].imagePullPolicy).toBe('Always');
    }
    const { affinity, containers, volumes } = (await pod('skein-0')).spec;
    const terms = affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution;
    expect(terms).toMatchObject([{ topologyKey: 'kubernetes.io/hostname' }, term]);
    expect([containers[0].env.at(-1), containers[0].volumeMounts.at(-1), volumes.at(-1)]).toEqual([
      ...values.extraEnv,
      ...values.extraVolumeMounts,
      ...values.extraVolumes,
    ]);
  });

  test('the namespace rejects a pod that is not restricted', async () => {
    await expect(sh('kubectl run plain --image none')).rejects.toThrow('violates PodSecurity "restricted');
  });
}

const PROGRAMS = ['helm', 'kubectl', 'kube-apiserver', 'etcd'].map((name) => join(TOOLS, name));

describeWith([...PROGRAMS, 'bwrap', 'curl'], 'the chart in Kubernetes', () => {
  describe.runIf(canIsolateNetwork())('with a network namespace', () => {
    beforeAll(async () => {
      plane = new ControlPlane();
      nodes = new ProcessNodes(plane);
      await plane.start();
      await nodes.start();
      await sh(`mkdir previous; git -C ${PROJECT_DIRECTORY} archive ${PREVIOUS_CHART} ${CHART} | tar -x -C previous
        kubectl create secret generic skein --from-literal=password=secret`);
    });

    afterEach(async ({ task }) => {
      if (task.result?.state === 'fail') console.log(await sh('kubectl get pods,pvc,events'), nodes.logs());
      if (nodes.failure !== null) throw nodes.failure;
      await sh('helm uninstall skein --ignore-not-found; kubectl delete jobs,pods,pvc,events --all; rm -rf pods');
    });

    afterAll(async () => {
      await nodes.stop();
      await plane.stop();
    });

    describe('with running pods', withRunningPods);
    describe('without running pods', withoutRunningPods);
  });
});
