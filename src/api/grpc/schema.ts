/**
 * The services as the gRPC library takes them, with codecs made from the compiled `.proto` files. Messages are plain objects with the fields'
 * names in camel case (`messages.ts`); fields that were not sent have their default, or are undefined if marked `optional`.
 *
 * 64-bit integers are numbers: versions and sequences have 53 bits. `wholeNumber` of `operations.ts` refuses greater ones,
 * which are not exact.
 */
import type { MethodDefinition, ServiceDefinition } from '@grpc/grpc-js';
import protobuf from 'protobufjs';
import descriptor from 'protobufjs/ext/descriptor.js';
import { DESCRIPTORS } from './descriptors.js';
import type { SessionReply } from './messages.js';
import { encodeSessionReply } from './session-reply-codec.js';

interface Named {
  readonly name: string;
}

interface MessageDescriptor extends Named {
  readonly field: readonly { name: string; readonly jsonName: string }[];
  readonly nestedType: readonly MessageDescriptor[];
  readonly enumType: readonly Named[];
}

interface FileDescriptor extends Named {
  readonly package: string;
  readonly messageType: readonly MessageDescriptor[];
  readonly enumType: readonly Named[];
  readonly service: readonly (Named & { readonly method: readonly Named[] })[];
}

/** One `.proto` file. */
export interface SchemaFile {
  readonly name: string;
  /** A serialized google.protobuf.FileDescriptorProto. */
  readonly bytes: Uint8Array;
  /** The fully qualified names of the file's services and, in `symbols`, of everything that it defines. */
  readonly services: readonly string[];
  readonly symbols: ReadonlySet<string>;
}

const FILE_FIELD = (1 << 3) | 2;

// Set before any codec is made, so that integers are numbers even when the package `long` is installed.
Reflect.set(protobuf.util, 'Long', undefined);
protobuf.configure();

function useCamelCase(messages: readonly MessageDescriptor[]): void {
  for (const { field, nestedType } of messages) {
    for (const named of field) named.name = named.jsonName;
    useCamelCase(nestedType);
  }
}

function* messageSymbols(scope: string, messages: readonly MessageDescriptor[]): Iterable<string> {
  for (const { name, nestedType, enumType } of messages) {
    const message = `${scope}.${name}`;
    yield message;
    for (const { name: enumeration } of enumType) yield `${message}.${enumeration}`;
    yield* messageSymbols(message, nestedType);
  }
}

function* listSymbols({ package: scope, messageType, enumType, service }: FileDescriptor): Iterable<string> {
  yield* messageSymbols(scope, messageType);
  for (const { name } of enumType) yield `${scope}.${name}`;
  for (const { name, method } of service) {
    yield `${scope}.${name}`;
    for (const { name: called } of method) yield `${scope}.${name}.${called}`;
  }
}

/** Makes absent `optional` fields and absent messages undefined, instead of a default or null. */
function forgetDefaults({ nestedArray }: protobuf.NamespaceBase): void {
  for (const item of nestedArray) {
    if (item instanceof protobuf.Type)
      for (const { name, hasPresence, defaultValue } of item.fieldsArray)
        if (hasPresence || defaultValue === null) Reflect.set(item.ctor.prototype, name, undefined);
    if (item instanceof protobuf.Namespace) forgetDefaults(item);
  }
}

function load(): { readonly root: protobuf.Root; readonly files: readonly SchemaFile[] } {
  const bytes = Buffer.from(DESCRIPTORS, 'base64');
  const set = descriptor.FileDescriptorSet.decode(bytes);
  const file = Reflect.get(set, 'file') as readonly FileDescriptor[];
  const reader = protobuf.Reader.create(bytes);
  const files = file.map((described) => {
    if (reader.uint32() !== FILE_FIELD) throw new Error('the descriptors have another field than files');
    return {
      name: described.name,
      bytes: reader.bytes(),
      services: described.service.map(({ name }) => `${described.package}.${name}`),
      symbols: new Set(listSymbols(described)),
    };
  });
  for (const { messageType } of file) useCamelCase(messageType);
  const root = protobuf.Root.fromDescriptor({
    file: Reflect.get(set, 'file') as descriptor.IFileDescriptorProto[],
  });
  root.resolveAll();
  forgetDefaults(root);
  return { root, files };
}

const { root, files } = load();

/** The files whose services nodes serve. The supervisor's file is excluded, because supervisors are separate programs. */
export const SCHEMA_FILES = files.filter(({ name }) => name !== 'quoin/v1/supervisor.proto');

function createEncoder(type: protobuf.Type): (message: object) => Buffer {
  if (type.fullName === '.quoin.v1.SessionReply')
    return (message) => encodeSessionReply(message as SessionReply);
  return (message) => type.encode(message).finish() as Buffer;
}

function createDecoder(type: protobuf.Type): (bytes: Buffer) => object {
  return (bytes) => type.decode(bytes);
}

function methodDefinition(service: string, method: protobuf.Method): MethodDefinition<object, object> {
  const { resolvedRequestType: request, resolvedResponseType: response } = method;
  if (request === null || response === null) throw new Error(`${service}.${method.name} has no types`);
  return {
    path: `/${service}/${method.name}`,
    requestStream: method.requestStream === true,
    responseStream: method.responseStream === true,
    requestSerialize: createEncoder(request),
    requestDeserialize: createDecoder(request),
    responseSerialize: createEncoder(response),
    responseDeserialize: createDecoder(response),
  };
}

/** `service` is the fully qualified service name. */
export function serviceDefinition(service: string): ServiceDefinition {
  return Object.fromEntries(
    root
      .lookupService(service)
      .methodsArray.map((method) => [method.name, methodDefinition(service, method)]),
  );
}
