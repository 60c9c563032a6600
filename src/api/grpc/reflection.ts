/**
 * Server reflection (github.com/grpc/grpc, doc/server-reflection.md): tools such as grpcurl learn from it which services there are and what
 * they take.
 */
import { type ServerDuplexStream, status } from '@grpc/grpc-js';
import { ANYBODY } from '../auth/requirements.js';
import type { GrpcMethods } from './method.js';
import { SCHEMA_FILES, type SchemaFile } from './schema.js';

interface ReflectionRequest {
  readonly host: string;
  readonly fileByFilename?: string;
  readonly fileContainingSymbol?: string;
  readonly fileContainingExtension?: object;
  readonly allExtensionNumbersOfType?: string;
  readonly listServices?: string;
}

type ReflectionResponse = Readonly<Record<string, unknown>>;

function notFound(message: string): ReflectionResponse {
  return { errorResponse: { errorCode: status.NOT_FOUND, errorMessage: message } };
}

function fileResponse(file: SchemaFile | undefined, name: string): ReflectionResponse {
  return file === undefined
    ? notFound(`nothing is named ${name}`)
    : { fileDescriptorResponse: { fileDescriptorProto: [file.bytes] } };
}

function buildResponse(request: ReflectionRequest): ReflectionResponse {
  const { fileByFilename, fileContainingSymbol, allExtensionNumbersOfType: type, listServices } = request;
  if (fileByFilename !== undefined)
    return fileResponse(
      SCHEMA_FILES.find(({ name }) => name === fileByFilename),
      fileByFilename,
    );
  if (fileContainingSymbol !== undefined)
    return fileResponse(
      SCHEMA_FILES.find(({ symbols }) => symbols.has(fileContainingSymbol)),
      fileContainingSymbol,
    );
  if (listServices !== undefined) {
    const service = SCHEMA_FILES.flatMap(({ services }) => services.map((name) => ({ name })));
    return { listServicesResponse: { service } };
  }
  if (type !== undefined && SCHEMA_FILES.some(({ symbols }) => symbols.has(type)))
    return { allExtensionNumbersResponse: { baseTypeName: type } };
  return notFound('there are no extensions');
}

export const REFLECTION_METHODS: GrpcMethods = {
  ServerReflectionInfo: {
    needs: ANYBODY,
    handle(_gateway, call: ServerDuplexStream<ReflectionRequest, ReflectionResponse>) {
      call.on('data', (request: ReflectionRequest) => {
        const isWritable = call.write({
          validHost: request.host,
          originalRequest: request,
          ...buildResponse(request),
        });
        if (!isWritable) call.pause();
      });
      call.on('drain', () => call.resume());
      call.on('end', () => call.end());
    },
  },
};
