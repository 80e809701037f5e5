/** Thrown for an invalid ACL rule. The message is the final part of Redis's error reply. */
export class AclRuleError extends Error {}

export const SYNTAX = 'Syntax error';
