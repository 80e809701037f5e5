/** `skein-server/ioredis-mock`: the exports of ioredis, with clients that need no server of their own. */
import commandModule from 'ioredis/built/Command.js';
import pipelineModule from 'ioredis/built/Pipeline.js';
import scanStreamModule from 'ioredis/built/ScanStream.js';
// ioredis takes its ReplyError from this package, and exports it only from its mocked main file.
// @ts-expect-error: the package has no types.
import errors from 'redis-errors';
import { ClusterMock, defaultOf, RedisMock } from '../adapters/redis-mock.ts';

export const Command = defaultOf(commandModule);
export const Pipeline = defaultOf(pipelineModule);
export const ScanStream = defaultOf(scanStreamModule);
export const { ReplyError } = errors;
export { ClusterMock as Cluster, RedisMock as Redis, RedisMock as default };

// `require('ioredis')` is the class, with the exports as its properties. Those that it inherits would lead to real
// clients.
const named = { default: RedisMock, Redis: RedisMock, Cluster: ClusterMock, Command, Pipeline, ScanStream, ReplyError };
Object.defineProperties(RedisMock, Object.getOwnPropertyDescriptors(named));
