/** What the features with several nodes share. It only declares their common settings. */
import type { Feature } from '../../server/main/feature.ts';
import { NODES_SETTINGS } from './nodes-settings.ts';

export const NODES: Feature = { isOn: () => true, settings: NODES_SETTINGS, settingsTitle: 'Cluster' };
