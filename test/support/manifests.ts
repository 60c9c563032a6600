/** The commands of the files in `deploy/`, as systemd, Docker and Kubernetes carry them out. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parse, parseAllDocuments } from 'yaml';
import { ROOT } from '../../bench/support/checkout.js';

/** One node, as a manifest starts it. */
export interface NodeCommand {
  readonly id: string;
  /** The arguments after `quoin`. */
  readonly words: readonly string[];
  /** The variables that the manifest sets. */
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** Content of the file that `--config` names; undefined: the operator writes it. */
  readonly configuration: string | undefined;
}

/** What an operator gives the manifests: as variables, or for Kubernetes in the Secret `quoin`. */
export const SECRETS = {
  QUOIN_CLUSTER_SECRET: 'between-the-nodes',
  QUOIN_ADMIN_PASSWORD: 'for-the-administrator',
  QUOIN_PROMETHEUS_PASSWORD: 'for-the-metrics',
} as const;

const KUBERNETES_SECRET = new Map([
  ['quoin/cluster-secret', SECRETS.QUOIN_CLUSTER_SECRET],
  ['quoin/admin-password', SECRETS.QUOIN_ADMIN_PASSWORD],
  ['quoin/prometheus-password', SECRETS.QUOIN_PROMETHEUS_PASSWORD],
]);

export function deployed(path: string): string {
  return readFileSync(join(ROOT, 'deploy', path), 'utf8');
}

/** An object of Kubernetes, as far as tests look into it. */
export interface KubernetesObject {
  readonly apiVersion: string;
  readonly kind: string;
  readonly metadata: { readonly name: string };
}

interface ConfigMap extends KubernetesObject {
  readonly data: Readonly<Record<string, string>>;
}

interface StatefulSet extends KubernetesObject {
  readonly spec: {
    readonly replicas: number;
    readonly template: {
      readonly spec: {
        readonly containers: readonly {
          readonly args: readonly string[];
          readonly env: readonly {
            readonly name: string;
            readonly value?: string;
            readonly valueFrom?: {
              readonly fieldRef?: { readonly fieldPath: string };
              readonly secretKeyRef?: { readonly name: string; readonly key: string };
            };
          }[];
        }[];
      };
    };
  };
}

export function kubernetesObjects(): readonly KubernetesObject[] {
  return parseAllDocuments(deployed('kubernetes/quoin.yaml')).map((one) => one.toJS() as KubernetesObject);
}

function ofKind<T extends KubernetesObject>(kind: string): T {
  const found = kubernetesObjects().find((one) => one.kind === kind);
  if (found === undefined) throw new Error(`there is no ${kind}`);
  return found as T;
}

/** The pods of the `StatefulSet`, in the namespace `default`. */
export function kubernetesCommands(): readonly NodeCommand[] {
  const { metadata, spec } = ofKind<StatefulSet>('StatefulSet');
  const [container] = spec.template.spec.containers;
  const configuration = ofKind<ConfigMap>('ConfigMap').data['quoin.yaml'];
  return Array.from({ length: spec.replicas }, (_, ordinal) => {
    const id = `${metadata.name}-${ordinal}`;
    const fields = new Map([
      ['metadata.name', id],
      ['metadata.uid', `uid-of-${id}`],
      ['metadata.namespace', 'default'],
    ]);
    const environment = new Map(
      container?.env.map(({ name, value, valueFrom: { fieldRef, secretKeyRef } = {} }) => [
        name,
        value ??
          (fieldRef
            ? fields.get(fieldRef.fieldPath)
            : KUBERNETES_SECRET.get(`${secretKeyRef?.name}/${secretKeyRef?.key}`)),
      ]),
    );
    const words = (container?.args ?? []).map((word) =>
      word.replace(/\$\((\w+)\)/g, (whole, name: string) => environment.get(name) ?? whole),
    );
    return { id, words, environment: Object.fromEntries(environment), configuration };
  });
}

interface ComposeService {
  readonly ports: readonly string[];
  readonly command: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
}

/** Replaces `$$` and required variables, as Compose does. Any other variable would be optional, so it is an error. */
function interpolate(text: string): string {
  const variables = new Map<string | undefined, string>(Object.entries(SECRETS));
  return text.replace(/\$(?:\$|\{(\w+):\?[^}]+\})?/g, (whole, name?: string) => {
    const value = whole === '$$' ? '$' : variables.get(name);
    if (value === undefined) throw new Error(`the compose file has ${whole}, which is no required variable`);
    return value;
  });
}

export function composeServices(): readonly (readonly [name: string, service: ComposeService])[] {
  const { services } = parse(interpolate(deployed('docker/compose.yaml')), { merge: true }) as {
    readonly services: Readonly<Record<string, ComposeService>>;
  };
  return Object.entries(services);
}

/** The services of the compose file. */
export function composeCommands(): readonly NodeCommand[] {
  const configuration = deployed('docker/quoin.yaml');
  return composeServices().map(([id, { command, environment }]) => ({
    id,
    words: command,
    environment,
    configuration,
  }));
}

/** An instance of the systemd unit. */
export function unitCommand(id: string): NodeCommand {
  const unit = deployed('systemd/quoin@.service').replaceAll('%i', id);
  const variables = [...unit.matchAll(/^Environment=(\w+)=(\S+)$/gm)];
  const environment: NodeCommand['environment'] = {
    ...Object.fromEntries(variables.map(([, name = '', value]) => [name, value])),
    ...(/^EnvironmentFile=/m.test(unit) ? SECRETS : {}),
  };
  const [, command = ''] = /^ExecStart=\S+ (.*)$/m.exec(unit) ?? [];
  const words = command.replace(/\$\{(\w+)\}/g, (_, name: string) => environment[name] ?? '').split(' ');
  return { id, words, environment, configuration: undefined };
}
