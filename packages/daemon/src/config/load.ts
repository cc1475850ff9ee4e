import { existsSync } from 'node:fs';
import { errorText, FileLimitError, parseToml, plainErrorText, readTextFile } from '@dmlog/base';
import { RECEIVE_BUFFER_BYTES } from '@dmlog/connector';
import { RUNTIME_DIR, socketIn } from '@dmlog/control/internal';
import { TomlError } from 'smol-toml';
import type { z } from 'zod';
import { ConfigError } from '../base/errors.js';
import {
  CLUSTER_RELOAD_DEFAULT,
  type ClusterConfig,
  type DaemonConfig,
  DEAD_LEGS_DEFAULT,
  type FileConfig,
  FileSchema,
  FlagSchema,
  type Flags,
  HOT_BYTES_DEFAULT,
  LAZY_CLEAR_MS_DEFAULT,
  LAZY_CLEAR_REGIONS_DEFAULT,
  MARK_AHEAD_BYTES_DEFAULT,
  STATE_DIR,
} from './schema.js';

const COMMAND_LINE = 'the command line';

/** Where `loadConfig` finds settings. */
export interface ConfigSources {
  /** TOML file. */
  readonly file?: string;
  /** Without `file`, `<program>.toml` in this directory is read if it exists. Absent: no file is read. */
  readonly directory?: string;
  /** The options of the command line. They override the file. */
  readonly flags?: unknown;
  /** The program's name, which also names its control socket. Default `singled`. */
  readonly program?: string;
}

/**
 * Merges the configuration. Flags override the file, and the file overrides the defaults.
 *
 * @throws ConfigError that names the source and the key. Unknown keys are refused: a misspelt one would be
 *   silently ignored.
 */
export function loadConfig(sources: ConfigSources = {}): DaemonConfig {
  const path = sources.file ?? defaultFile(sources);
  const file = path === null ? {} : readConfigFile(path);
  const flags = checkFlags(sources.flags ?? {});
  const runtimeDir = flags.runtimeDir ?? file.runtimeDir ?? RUNTIME_DIR;
  const http = flags.http ?? file.http;
  const pollMicroseconds = flags.pollMicroseconds ?? file.pollMicroseconds;
  return {
    runtimeDir,
    controlSocket:
      flags.controlSocket ?? controlSocketOf(file, flags, socketIn(runtimeDir, sources.program ?? 'singled')),
    logLevel: flags.logLevel ?? file.logLevel ?? 'info',
    ...(http === undefined ? {} : { http }),
    ...(pollMicroseconds === undefined ? {} : { pollMicroseconds }),
    receiveBufferBytes: file.receiveBufferBytes ?? RECEIVE_BUFFER_BYTES,
    lazyClear: {
      milliseconds: flags.lazyClearMs ?? file.lazyClear?.milliseconds ?? LAZY_CLEAR_MS_DEFAULT,
      regionsMax: file.lazyClear?.regionsMax ?? LAZY_CLEAR_REGIONS_DEFAULT,
    },
    markAheadBytes: flags.markAheadBytes ?? file.markAheadBytes ?? MARK_AHEAD_BYTES_DEFAULT,
    resyncRateMax: file.resyncRateMax ?? 0,
    hotBytesMax: file.hotBytesMax ?? HOT_BYTES_DEFAULT,
    assumeUsedDisks: file.assumeUsedDisks ?? false,
    cluster: clusterOf(file),
    deadLegs: flags.deadLegs ?? file.deadLegs ?? DEAD_LEGS_DEFAULT,
    stateDir: file.stateDir ?? STATE_DIR,
    transport: flags.transport ?? file.transport ?? 'auto',
    unsafeAcceptUserRequests: flags.unsafeAcceptUserRequests ?? false,
  };
}

function clusterOf({ cluster = {} }: FileConfig): ClusterConfig {
  const { reload = CLUSTER_RELOAD_DEFAULT, fencing = 'off', fenceCommand, legGraceSeconds } = cluster;
  return {
    reload,
    ...(fencing === 'off' ? {} : { fencing }),
    ...(fenceCommand === undefined ? {} : { fenceCommand }),
    ...(legGraceSeconds === undefined ? {} : { legGraceSeconds }),
  };
}

function defaultFile({ directory, program = 'singled' }: ConfigSources): string | null {
  const path = `${directory}/${program}.toml`;
  return directory !== undefined && existsSync(path) ? path : null;
}

/**
 * A flag that moves the runtime directory moves the socket, too. The socket in the file belongs to the
 * directory in the file.
 */
function controlSocketOf(file: FileConfig, flags: Flags, defaultPath: string): string {
  return flags.runtimeDir === undefined ? (file.controlSocket ?? defaultPath) : defaultPath;
}

function readConfigFile(path: string): FileConfig {
  let text: string;
  try {
    text = readTextFile(path, { kind: 'a configuration file', allowStream: true });
  } catch (cause) {
    if (cause instanceof FileLimitError)
      throw new ConfigError('ERR_CONFIG_FILE', path, null, cause.message, { cause });
    throw new ConfigError(
      'ERR_CONFIG_FILE',
      path,
      null,
      `cannot read configuration file ${path}: ${plainErrorText(cause)}`,
      { cause },
    );
  }
  return parseConfig(text, path);
}

/** Checks the TOML `text` of a configuration file; `source` names it in errors. */
export function parseConfig(text: string, source: string): FileConfig {
  let value: unknown;
  try {
    value = parseToml(text);
  } catch (cause) {
    const where = cause instanceof TomlError ? `${source}:${cause.line}:${cause.column}` : source;
    const message = (errorText(cause).split('\n')[0] ?? '').replace('Invalid TOML document: ', '');
    const what = message === 'invalid value' ? 'text stands in quotes: key = "value"' : message;
    throw new ConfigError('ERR_CONFIG_SYNTAX', source, null, `${where}: ${what}`, { cause });
  }
  if (typeof value === 'object' && value !== null && 'unsafeAcceptUserRequests' in value) {
    const key = 'unsafeAcceptUserRequests';
    const message = `${source}: \`${key}\` cannot be set in a file; give --unsafe-accept-user-requests on the command line, in tests only`;
    throw new ConfigError('ERR_CONFIG_KEY', source, key, message);
  }
  const parsed = FileSchema.safeParse(value);
  if (parsed.success) return parsed.data;
  throw keyError('ERR_CONFIG_KEY', source, parsed.error.issues[0]);
}

function checkFlags(value: unknown): Flags {
  const parsed = FlagSchema.safeParse(value);
  if (parsed.success) return parsed.data;
  throw keyError('ERR_CONFIG_FLAG', COMMAND_LINE, parsed.error.issues[0]);
}

type Issue = z.core.$ZodIssue;

function keyError(
  code: 'ERR_CONFIG_KEY' | 'ERR_CONFIG_FLAG',
  source: string,
  issue: Issue | undefined,
): ConfigError {
  if (issue === undefined) return new ConfigError(code, source, null, `${source}: unusable`);
  const unknown = issue.code === 'unrecognized_keys' ? issue.keys[0] : undefined;
  const key = [...issue.path, ...(unknown === undefined ? [] : [unknown])].join('.');
  const isFlag = code === 'ERR_CONFIG_FLAG';
  const shown = isFlag ? flagName(key) : `\`${key}\``;
  if (unknown !== undefined) {
    const known = knownKeys(isFlag, issue.path[0]);
    const hint = `known are ${(isFlag ? known.map(flagName) : known).join(', ')}`;
    return new ConfigError(code, source, key, `${source}: unknown key ${shown}; ${hint}`);
  }
  return new ConfigError(code, source, key, `${source}: ${shown}: ${issue.message}`);
}

function knownKeys(isFlag: boolean, section: PropertyKey | undefined): string[] {
  if (isFlag) return Object.keys(FlagSchema.shape);
  const { lazyClear, cluster } = FileSchema.shape;
  if (section === 'lazyClear') return Object.keys(lazyClear.unwrap().shape);
  return Object.keys(section === 'cluster' ? cluster.unwrap().shape : FileSchema.shape);
}

/** `lazyClearMs` as it is typed: `--lazy-clear-ms`. */
export function flagName(key: string): string {
  return `--${key.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`;
}
