/** The modules of Redis whose commands features provide. Clients look for them in MODULE LIST, HELLO and INFO. */

import { addModuleLines, type ModuleLines } from '../../config/module-lines.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { InfoFields } from './info-fields.ts';
import type { InfoSource } from './info-source.ts';

export interface RedisModule extends ModuleLines {
  readonly name: string;
  /** The version whose commands it has: 20800 stands for 2.8.0. */
  readonly version: number;
  /** True if its commands are refused where keys are split by slot. The module is then not shown. */
  readonly needsAllKeys?: boolean;
}

const modules: RedisModule[] = [];
export const MODULES: readonly RedisModule[] = modules;

/** Registers a module for this thread. That adds none of its commands. */
export function addModule(module: RedisModule): void {
  modules.push(module);
  addModuleLines(module);
}

function shownModules({ placement }: InfoSource): RedisModule[] {
  return modules.filter(({ needsAllKeys }) => !(needsAllKeys && placement?.splitsBySlot));
}

/** Writes the list of MODULE LIST and HELLO. The path is empty, as that of the modules that are built into Redis 8. */
export function replyModules(source: InfoSource, reply: ReplyWriter): void {
  const shown = shownModules(source);
  reply.array(shown.length);
  for (const { name, version } of shown) {
    reply.map(4);
    for (const text of ['name', name, 'ver']) reply.bulkText(text);
    reply.integer(version);
    for (const text of ['path', '', 'args']) reply.bulkText(text);
    reply.emptyArray();
  }
}

/** Adds the section `modules` of INFO: one field `module` for each module that is shown. */
export function modulesSection(source: InfoSource, fields: InfoFields): void {
  for (const { name, version } of shownModules(source))
    fields.add('module', `name=${name},ver=${version},api=1,filters=0,usedby=[],using=[],options=[]`);
}
