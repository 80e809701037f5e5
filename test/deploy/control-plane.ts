/**
 * A real Kubernetes control plane: etcd, the API server, the scheduler and the controllers. It runs on the loopback
 * interface of its own network namespace, so its ports are free and it can reach nothing else.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, mkdtempSync, openSync, readFileSync, readlinkSync, rmSync, writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { PROJECT_DIRECTORY, REFERENCES } from '../support/server-command.ts';
import { TIMEOUT_MS, waitUntil } from '../support/wait-until.ts';

export const TOOLS = join(REFERENCES, 'deploy-tools/bin');
export const NAMESPACE = 'shop';

const CONTROLLERS = [
  'statefulset,deployment,replicaset,job,disruption,serviceaccount,garbagecollector',
  'persistentvolume-binder,pvc-protection,pv-protection',
].join();

/** Starts a process that only holds a new network namespace. It ends when this process does. */
export async function newNetwork(): Promise<ChildProcess> {
  const holder = spawn('unshare', ['--net', 'cat']);
  const networkOf = (pid: number) => readlinkSync(`/proc/${pid}/ns/net`);
  await waitUntil('the namespace', () => networkOf(holder.pid!) !== networkOf(process.pid));
  return holder;
}

/** Returns the arguments with which `nsenter` runs a command in the namespace of `holder`. */
export const inNetwork = (holder: ChildProcess, ...command: string[]): string[] => [
  `--net=/proc/${holder.pid}/ns/net`,
  ...command,
];

export async function kill(child: ChildProcess): Promise<void> {
  if (child.kill('SIGKILL')) await once(child, 'exit');
}

export class ControlPlane {
  readonly home = mkdtempSync(join(tmpdir(), 'skein-kubernetes-'));
  network!: ChildProcess;
  private readonly children: ChildProcess[] = [];
  private readonly kubeconfig = join(this.home, 'kubeconfig');
  private readonly socket = join(this.home, 'api.sock');
  /** The programs inherit no variables, which could name another cluster or a proxy. */
  private readonly clean = ['env', '-i', `-C${this.home}`, `HOME=${this.home}`, `PATH=${TOOLS}:${process.env['PATH']}`];

  async start(): Promise<void> {
    const token = randomUUID();
    const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    writeFileSync(join(this.home, 'accounts.key'), privateKey.export({ type: 'sec1', format: 'pem' }));
    writeFileSync(join(this.home, 'tokens'), `${token},admin,admin,system:masters\n`);
    const cluster = { server: 'https://127.0.0.1:6443', 'certificate-authority': 'certificates/apiserver.crt' };
    const config = {
      'current-context': 'test',
      clusters: [{ name: 'test', cluster }],
      users: [{ name: 'test', user: { token } }],
      contexts: [{ name: 'test', context: { cluster: 'test', user: 'test', namespace: NAMESPACE } }],
    };
    writeFileSync(this.kubeconfig, JSON.stringify(config), { mode: 0o600 });
    this.network = await newNetwork();
    this.children.push(this.network);
    await this.shell('ip link set lo up');
    const [clients, peers] = ['http://127.0.0.1:2379', 'http://127.0.0.1:2380'];
    this.launch(`etcd --listen-client-urls=${clients} --advertise-client-urls=${clients} --listen-peer-urls=${peers}
      --initial-advertise-peer-urls=${peers} --initial-cluster=default=${peers}`);
    // Only without the endpoint reconciler may the API server advertise a loopback address.
    this.launch(`kube-apiserver --etcd-servers=${clients} --bind-address=127.0.0.1 --advertise-address=127.0.0.1
      --endpoint-reconciler-type=none --cert-dir=certificates --token-auth-file=tokens --authorization-mode=RBAC
      --service-account-key-file=accounts.key --service-account-signing-key-file=accounts.key
      --service-account-issuer=${cluster.server} --service-cluster-ip-range=198.51.100.0/24
      --disable-admission-plugins=TaintNodesByCondition`);
    const isReady = () => this.shell('kubectl get --raw /readyz').then(Boolean, () => false);
    await waitUntil('the API server', isReady, 2 * TIMEOUT_MS, 500).catch((error) => {
      throw new Error(readFileSync(join(this.home, 'kube-apiserver.log'), 'utf8').slice(-2000), { cause: error });
    });
    const client = `--kubeconfig=${this.kubeconfig}`;
    this.launch(`kube-controller-manager ${client} --secure-port=0 --leader-elect=false --controllers=${CONTROLLERS}`);
    this.launch(`kube-scheduler ${client} --secure-port=0 --leader-elect=false`);
    this.launch(`kubectl ${client} proxy --unix-socket=${this.socket}`);
    await waitUntil('the proxy', () => existsSync(this.socket));
    const labels = { 'pod-security.kubernetes.io/enforce': 'restricted' };
    await this.api('POST', '/api/v1/namespaces', { metadata: { name: NAMESPACE, labels } });
    await this.shell(
      `ln -s ${PROJECT_DIRECTORY}deploy .; kubectl wait --for=create serviceaccount/default --timeout 80s`,
    );
  }

  async stop(): Promise<void> {
    await Promise.all(this.children.map(kill));
    rmSync(this.home, { recursive: true, force: true });
  }

  /** Runs a script in `home`, where `helm` and `kubectl` reach this cluster. Returns its output, or throws. */
  async shell(script: string): Promise<string> {
    const bash = [`KUBECONFIG=${this.kubeconfig}`, 'bash', '-eo', 'pipefail', '-c', script];
    const args = inNetwork(this.network, ...this.clean, ...bash);
    return (await promisify(execFile)('nsenter', args, { timeout: 8 * TIMEOUT_MS })).stdout;
  }

  /** Calls the API. Returns null for an object that does not exist, or that has changed since it was read. */
  async api(method: string, path: string, body?: object) {
    const type = method === 'PATCH' ? 'application/merge-patch+json' : 'application/json';
    const json = JSON.stringify(body) ?? '';
    const headers = { 'content-type': type, 'content-length': Buffer.byteLength(json) };
    const [response] = await once(request({ socketPath: this.socket, method, path, headers }).end(json), 'response');
    const reply = await text(response);
    if ([404, 409].includes(response.statusCode)) return null;
    if (response.statusCode >= 300) throw new Error(`${method} ${path}: ${reply}`);
    return JSON.parse(reply);
  }

  private launch(line: string): void {
    const command = line.split(/\s+/);
    const log = openSync(join(this.home, `${command[0]}.log`), 'a');
    const args = inNetwork(this.network, 'setpriv', '--pdeathsig=KILL', ...this.clean, ...command);
    this.children.push(spawn('nsenter', args, { stdio: ['ignore', log, log] }));
  }
}
