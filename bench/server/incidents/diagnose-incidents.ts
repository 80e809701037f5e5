/**
 * Reproduces problems from public incident reports, and healthy loads, and prints the diagnosis of each. It needs an
 * idle machine, and fails if a problem outside KNOWN_MISSES is not named, or if a healthy load has a finding.
 *
 *   npm run bench -- incidents [--only regex]
 */
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { diagnoseLive } from '../../../src/tools/tune/diagnose-server.ts';
import { ResultPage } from '../../support/result-page.ts';
import { bundledSkein } from '../../support/run-options.ts';
import { HEALTHY_APPLICATIONS } from './healthy-applications.ts';
import { HEALTHY_LOADS } from './healthy-loads.ts';
import { INCIDENTS, KNOWN_MISSES } from './incidents.ts';
import { type Scenario, Stage } from './scenario.ts';

const SECONDS = 6;
const { values } = parseArgs({ options: { only: { type: 'string', default: '' } } });
const command = await bundledSkein();

async function diagnoseScenario(scenario: Scenario) {
  const stage = new Stage(command);
  try {
    const { port } = await scenario.start(stage);
    const access = { host: '127.0.0.1', port, socket: '', tls: null, user: '', password: null };
    return await diagnoseLive(access, SECONDS, () => pause(1000 * SECONDS));
  } finally {
    await stage.close();
  }
}

const isChosen = ({ name }: Scenario) => name.match(values.only);
const page = new ResultPage('incidents', 'Diagnosis of public incidents');
page.add(
  '',
  `Each scenario is a small model of a public report about Redis or Valkey, and is observed for ${SECONDS} s.`,
  'The scenarios were written in two sets, without knowledge of the rules. In its first run, the first set had 16 of 20 problems named, and a finding in one of ten healthy loads. The second set, whose causes had to differ from those of the first, had 10 of 20 named, and no finding in five healthy loads. The rules were extended after each set, so this page is no longer a blind test.',
);
for (const incident of INCIDENTS.filter(isChosen)) {
  const { problems, limit } = await diagnoseScenario(incident);
  const isNamed = problems.some(({ kind, evidence }) => incident.finding.test(`${kind} ${evidence}`));
  const reason = KNOWN_MISSES[incident.name];
  if (!isNamed && reason === undefined) process.exitCode = 1;
  page.add(
    '',
    `## ${incident.title}: ${isNamed ? 'named' : '**missed**'}`,
    '',
    `${incident.cause} ([report](${incident.source})) Harmful advice would be: ${incident.harmfulAdvice}`,
    '',
    ...(isNamed || reason === undefined ? [] : [`- Why it is missed: ${reason}`]),
    ...problems.map(({ kind, evidence, nextStep }) => `- \`${kind}\`: ${evidence} *${nextStep}*`),
    ...(limit === null ? [] : [`- ${limit.headline} *${limit.nextStep}*`]),
  );
}
page.add('', '## Healthy loads', '');
for (const load of [...HEALTHY_LOADS, ...HEALTHY_APPLICATIONS].filter(isChosen)) {
  const { problems } = await diagnoseScenario(load);
  if (problems.length > 0) process.exitCode = 1;
  page.add(`- ${load.title}: ${problems.map(({ evidence }) => `**${evidence}**`).join(' ') || 'no finding'}`);
}
page.save();
