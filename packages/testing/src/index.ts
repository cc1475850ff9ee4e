/**
 * Tests a dirty log type without a kernel, under any test runner.
 *
 * @example
 * ```ts
 * import { test } from 'node:test';
 * import { complianceChecks } from '@dmlog/testing';
 *
 * for (const { name, run } of complianceChecks(makeMyLog)) test(name, run);
 * ```
 *
 * @packageDocumentation
 */

export { type ComplianceCheck, complianceChecks } from './compliance.js';
export { KernelLog, ModelledKernel, RequestError } from './modelled-kernel.js';
export { TestDaemon, type TestDaemonOptions } from './test-daemon.js';
