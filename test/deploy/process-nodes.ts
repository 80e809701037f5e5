/**
 * Stands in for the kubelets, the storage driver and the DNS of a cluster with three nodes. Each container is a plain
 * process with the pod's command, user, variables and mounts. Each pod has its own address on a bridge inside the
 * control plane's network namespace. The image is this machine's /usr with the current build of Skein.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { closeSync, globSync, mkdirSync, openSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { run } from '../support/run-program.ts';
import { PROJECT_DIRECTORY, SKEIN } from '../support/server-command.ts';
import { pauseFor } from '../support/wait-until.ts';
import { type ControlPlane, inNetwork, kill, NAMESPACE, newNetwork } from './control-plane.ts';

export const CORE = `/api/v1/namespaces/${NAMESPACE}`;
const POLL_MS = 250;

/** An object of the Kubernetes API. */
type Resource = Awaited<ReturnType<ControlPlane['api']>>;

interface RunningPod {
  readonly pod: Resource;
  readonly network: ChildProcess;
  readonly address: string;
  readonly containers: { readonly child: ChildProcess; readonly enter: string[] }[];
  isReady: boolean;
  isStopping: boolean;
}

const hasEnded = ({ child }: RunningPod['containers'][0]) => child.exitCode !== null || child.signalCode !== null;
const claimsOf = (pod: Resource): string[] =>
  pod.spec.volumes.flatMap((volume: Resource) => volume.persistentVolumeClaim?.claimName ?? []);

/** Returns the name under which `kubectl exec` and `kubectl logs` find a pod. */
function targetOf({ metadata }: Resource): string {
  const [{ kind, name }] = metadata.ownerReferences;
  if (kind === 'ReplicaSet') return `deploy/${name.replace(/-\w+$/, '')}`;
  return kind === 'Job' ? `job/${name}` : metadata.name;
}

export class ProcessNodes {
  /** A shell function that replaces the two commands for which the API server needs a real kubelet. */
  readonly kubectl = `kubectl() {
    case $1 in
      exec) [[ $2 != -i ]] || shift; bash "pods/$2/enter" "\${@:4}" ;;
      logs) cat "pods/$2/log" ;;
      *) command kubectl "$@" ;;
    esac
  }`;
  /** The first error of the nodes, which then stop working. */
  failure: unknown = null;
  private readonly plane: ControlPlane;
  private readonly running = new Map<string, RunningPod>();
  private loop = Promise.resolve();
  private isStopped = false;
  private started = 0;
  private hosts = '';

  constructor(plane: ControlPlane) {
    this.plane = plane;
  }

  async start(): Promise<void> {
    const { plane } = this;
    await plane.shell('ip link add hub up type bridge; touch hosts; echo "hosts: files" >nsswitch.conf');
    writeFileSync(this.path('skein'), `#!/bin/sh\nexec ${SKEIN.program} ${SKEIN.args[0]} "$@"\n`, { mode: 0o755 });
    for (const name of ['a', 'b', 'c']) {
      const labels = { 'kubernetes.io/hostname': name, 'topology.kubernetes.io/zone': name };
      const status = { capacity: { cpu: '64', memory: '256Gi', pods: '100' } };
      await plane.api('POST', '/api/v1/nodes', { metadata: { name, labels }, status });
    }
    await plane.api('POST', '/apis/storage.k8s.io/v1/storageclasses', {
      metadata: { name: 'disks', annotations: { 'storageclass.kubernetes.io/is-default-class': 'true' } },
      provisioner: 'example.com/directories',
      volumeBindingMode: 'WaitForFirstConsumer',
      allowVolumeExpansion: true,
    });
    this.loop = this.work().catch((error) => {
      this.failure = error;
    });
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    await this.loop;
    for (const { network, containers } of this.running.values())
      await Promise.all([network, ...containers.map(({ child }) => child)].map(kill));
  }

  /** Returns the end of each pod's log. */
  logs(): string {
    const tail = (path: string) => `== ${path}\n${readFileSync(this.path(path), 'utf8').slice(-1500)}`;
    return globSync('pods/**/log', { cwd: this.plane.home }).map(tail).join('\n');
  }

  private path(...names: string[]): string {
    return join(this.plane.home, ...names);
  }

  private async work(): Promise<void> {
    for (; !this.isStopped; await pauseFor(POLL_MS)) {
      for (const claim of (await this.plane.api('GET', `${CORE}/persistentvolumeclaims`)).items)
        await this.provision(claim);
      for (const pod of (await this.plane.api('GET', `${CORE}/pods`)).items)
        if (pod.spec.nodeName) await this.sync(pod);
      this.publishNames();
    }
  }

  /** Creates the volume of a claim once the scheduler has chosen a node for a pod that uses it. */
  private async provision({ metadata, spec }: Resource): Promise<void> {
    if (spec.volumeName || !metadata.annotations?.['volume.kubernetes.io/selected-node']) return;
    const { name, namespace, uid } = metadata;
    // The root of an ext4 volume is never empty.
    mkdirSync(this.path('volumes', uid, 'lost+found'), { recursive: true });
    await this.plane.api('POST', '/api/v1/persistentvolumes', {
      metadata: { name: uid },
      spec: {
        accessModes: spec.accessModes,
        storageClassName: spec.storageClassName,
        capacity: spec.resources.requests,
        claimRef: { name, namespace, uid },
        hostPath: { path: this.path('volumes', uid) },
      },
    });
  }

  private async sync(pod: Resource): Promise<void> {
    const { name, uid, deletionTimestamp } = pod.metadata;
    const running = this.running.get(uid);
    if (running === undefined) {
      const removal = { gracePeriodSeconds: 0, preconditions: { uid } };
      if (deletionTimestamp) await this.plane.api('DELETE', `${CORE}/pods/${name}`, removal);
      else if (pod.status.phase === 'Pending') await this.startPod(pod);
    } else if (running.containers.every(hasEnded)) {
      await kill(running.network);
      this.running.delete(uid);
      await this.report(pod, running.containers[0].child.exitCode === 0 ? 'Succeeded' : 'Failed', false);
      if (!running.isStopping && pod.spec.restartPolicy === 'Always') throw new Error(`${name} has exited`);
    } else if (deletionTimestamp) {
      if (!running.isStopping) this.terminate(running);
    } else {
      const isReady = await this.probe(running);
      if (isReady !== running.isReady) await this.report(pod, 'Running', isReady);
      running.isReady = isReady;
    }
  }

  private async report({ metadata }: Resource, phase: string, isReady: boolean): Promise<void> {
    const conditions = [{ type: 'Ready', status: isReady ? 'True' : 'False', lastTransitionTime: new Date() }];
    await this.plane.api('PATCH', `${CORE}/pods/${metadata.name}/status`, { status: { phase, conditions } });
  }

  /** Sends SIGTERM to PID 1 of each container, which is the child of `bwrap`. */
  private terminate(running: RunningPod): void {
    running.isStopping = true;
    running.isReady = false;
    for (const { child } of running.containers.filter((container) => !hasEnded(container)))
      process.kill(Number(execFileSync('pgrep', ['-P', String(child.pid)], { encoding: 'utf8' })), 'SIGTERM');
  }

  private async probe({ pod, network, containers }: RunningPod): Promise<boolean> {
    for (const [i, { readinessProbe, ports }] of pod.spec.containers.entries()) {
      if (hasEnded(containers[i])) return false;
      if (readinessProbe === undefined) continue;
      const { exec, httpGet } = readinessProbe;
      const port = ports?.find(({ name }: Resource) => name === httpGet.port).containerPort;
      const url = `${httpGet?.scheme}://127.0.0.1:${port}${httpGet?.path}`;
      const curl = inNetwork(network, 'curl', '--fail', '--insecure', '--noproxy', '*', '--max-time', '5', url);
      if ((await run('nsenter', exec ? [...containers[i].enter, ...exec.command] : curl)).code !== 0) return false;
    }
    return true;
  }

  private async startPod(pod: Resource): Promise<void> {
    for (const { pod: other } of this.running.values()) {
      const shared = claimsOf(pod).find((claim) => claimsOf(other).includes(claim));
      if (shared && other.spec.nodeName !== pod.spec.nodeName) throw new Error(`${shared} is attached to another node`);
    }
    const network = await newNetwork();
    const address = `192.0.2.${++this.started}`;
    await this.plane.shell(`ip link add port${this.started} up master hub type veth peer name wire netns ${network.pid}
      printf 'address add ${address}/24 dev wire\\nlink set wire up\\nlink set lo up\\n' |
        nsenter ${inNetwork(network)} ip -batch -`);
    const volumes = new Map<string, string>();
    for (const volume of pod.spec.volumes) volumes.set(volume.name, await this.directoryOf(pod, volume));
    // As the kubelet does with `OnRootMismatch`, open all of a new volume to the pod's group. It still belongs to root.
    const { fsGroup } = pod.spec.securityContext;
    for (const path of volumes.values())
      if (statSync(path).gid !== fsGroup)
        await this.plane.shell(`chgrp -R ${fsGroup} ${path}; chmod -R g+rwXs ${path}`);
    const directory = this.path('pods', targetOf(pod));
    mkdirSync(directory, { recursive: true });
    const log = openSync(join(directory, 'log'), 'w');
    const containers = pod.spec.containers.map((container: Resource) => {
      const enter = inNetwork(network, ...this.sandboxOf(pod, container, volumes));
      const args = [...enter, ...container.command, ...(container.args ?? [])];
      return { enter, child: spawn('nsenter', args, { stdio: ['ignore', log, log] }) };
    });
    closeSync(log);
    writeFileSync(join(directory, 'enter'), `exec nsenter '${containers[0].enter.join("' '")}' "$@"`);
    this.running.set(pod.metadata.uid, { pod, network, address, containers, isReady: false, isStopping: false });
    await this.report(pod, 'Running', false);
  }

  /** Returns the `bwrap` command that gives a process the container's user, variables and files. */
  private sandboxOf(pod: Resource, { env = [], volumeMounts }: Resource, volumes: Map<string, string>): string[] {
    const { runAsUser, runAsGroup } = pod.spec.securityContext;
    // Without `--dir`, the parents of a mount would be closed to the user.
    const readOnly = (path: string, to = path) => ['--dir', dirname(to), '--ro-bind-try', path, to];
    return [
      'bwrap --unshare-pid --as-pid-1 --die-with-parent --dev /dev --proc /proc --chdir / --clearenv'.split(' '),
      ['--setenv', 'PATH', '/opt/bin:/usr/bin:/bin'],
      ...env.map(({ name, value }: Resource) => ['--setenv', name, value]),
      ...volumeMounts.map(({ name, mountPath, readOnly }: Resource) => [
        '--dir',
        mountPath,
        readOnly ? '--ro-bind' : '--bind',
        volumes.get(name),
        mountPath,
      ]),
      ...['/usr', '/bin', '/lib', '/lib64', '/sys'].map((path) => readOnly(path)),
      ...[PROJECT_DIRECTORY, dirname(SKEIN.program), dirname(SKEIN.args[0])].map((path) => readOnly(path)),
      ...['hosts', 'nsswitch.conf'].map((name) => readOnly(this.path(name), `/etc/${name}`)),
      readOnly(this.path('skein'), '/opt/bin/skein'),
      ['--remount-ro', '/'],
      `setpriv --reuid ${runAsUser} --regid ${runAsGroup} --clear-groups --pdeathsig keep`.split(' '),
    ].flat();
  }

  /** Returns the directory of a claim, or else a new directory with the files of the volume. */
  private async directoryOf(pod: Resource, volume: Resource): Promise<string> {
    const get = (kind: string, name: string) => this.plane.api('GET', `${CORE}/${kind}/${name}`);
    const { persistentVolumeClaim: claim, configMap, projected } = volume;
    if (claim) return this.path('volumes', (await get('persistentvolumeclaims', claim.claimName)).metadata.uid);
    const directory = this.path('volumes', pod.metadata.uid, volume.name);
    mkdirSync(directory, { recursive: true });
    if (configMap)
      for (const [name, text] of Object.entries<string>((await get('configmaps', configMap.name)).data))
        writeFileSync(join(directory, name), text);
    for (const { secret } of projected?.sources ?? []) {
      const { data } = await get('secrets', secret.name);
      for (const { key, path } of secret.items) writeFileSync(join(directory, path), data[key], 'base64');
    }
    return directory;
  }

  /** Gives each server its name, and resolves the Service to the server that has most recently started and is ready. */
  private publishNames(): void {
    const servers = [...this.running.values()].filter(({ pod }) => pod.spec.subdomain);
    const lines = servers.map(({ pod, address }) => `${address} ${pod.spec.hostname}.skein-pods.${NAMESPACE}.svc\n`);
    const ready = servers.findLast(({ isReady }) => isReady);
    const hosts = lines.join('') + (ready ? `${ready.address} skein\n` : '');
    if (hosts !== this.hosts) writeFileSync(this.path('hosts'), hosts);
    this.hosts = hosts;
  }
}
