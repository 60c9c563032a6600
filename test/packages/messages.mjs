/** Messages between servers. */
import assert from 'node:assert/strict';
import { createAdapter, createShardedAdapter } from '@socket.io/redis-adapter';
import { Emitter } from '@socket.io/redis-emitter';
import { createAdapter as createStreamsAdapter } from '@socket.io/redis-streams-adapter';
import 'reflect-metadata';
import { Logger } from '@nestjs/common';
import { ClientRedis, ServerRedis } from '@nestjs/microservices';
import { RedisPubSub } from 'graphql-redis-subscriptions';
import { firstValueFrom } from 'rxjs';
import { Server } from 'socket.io';
import { connect } from 'socket.io-client';

Logger.overrideLogger(false);

/** Two servers with one client each. `createAdapterOf`: from a client that publishes and one that subscribes. */
async function socketServers(place, createAdapterOf) {
  const servers = [];
  for (let i = 0; i < 2; i++) {
    const clients = [await place.nodeRedis(), await place.nodeRedis()];
    const { server, address } = await place.serve();
    const io = new Server(server);
    place.atEnd(() => io.close());
    io.adapter(createAdapterOf(...clients));
    io.on('connection', (socket) => socket.join('room'));
    const client = connect(address, { transports: ['websocket'] });
    place.atEnd(() => client.disconnect());
    await new Promise((resolve) => client.once('connect', resolve));
    servers.push({ io, client });
  }
  return servers;
}

function hears(client, event, send) {
  return new Promise((resolve) => {
    client.once(event, resolve);
    send();
  });
}

async function talk([one, other]) {
  assert.equal(await hears(other.client, 'news', () => one.io.emit('news', 1)), 1);
  assert.equal(await hears(other.client, 'to the room', () => one.io.to('room').emit('to the room', 2)), 2);
  assert.equal((await one.io.fetchSockets()).length, 2);
  other.io.on('question', (answer) => answer('yes'));
  assert.deepEqual(await one.io.serverSideEmitWithAck('question'), ['yes']);
}

export default {
  async '@socket.io/redis-adapter'(place) {
    const key = place.name;
    await talk(
      await socketServers(place, (publisher, subscriber) => createAdapter(publisher, subscriber, { key })),
    );
    const channelPrefix = `${place.name}:sharded`;
    await talk(
      await socketServers(place, (publisher, subscriber) =>
        createShardedAdapter(publisher, subscriber, { channelPrefix }),
      ),
    );
  },

  async '@socket.io/redis-streams-adapter'(place) {
    const options = { streamName: place.name, channelPrefix: place.name };
    const servers = await socketServers(place, (client) => createStreamsAdapter(client, options));
    // An adapter gets what is sent after it has begun to read, and does not tell when that is.
    for (const [{ io }, { client }] of [servers, [...servers].reverse()]) {
      let greeting;
      await hears(client, 'hello', () => {
        greeting = setInterval(() => io.emit('hello'), 50);
      });
      clearInterval(greeting);
    }
    await talk(servers);
  },

  async '@socket.io/redis-emitter'(place) {
    const key = place.name;
    const [{ client }] = await socketServers(place, (publisher, subscriber) =>
      createAdapter(publisher, subscriber, { key }),
    );
    const emitter = new Emitter(await place.nodeRedis(), { key });
    assert.equal(await hears(client, 'news', () => emitter.emit('news', 3)), 3);
  },

  async 'graphql-redis-subscriptions'(place) {
    const channels = new RedisPubSub({ publisher: place.ioredis(), subscriber: place.ioredis() });
    const heard = (channel, options, sent) =>
      new Promise((resolve, reject) => {
        channels
          .subscribe(channel, resolve, options)
          .then(() => channels.publish(sent, { from: sent }))
          .catch(reject);
      });
    assert.deepEqual(await heard(`${place.name}:a`, {}, `${place.name}:a`), { from: `${place.name}:a` });
    const matching = await heard(`${place.name}:many:*`, { pattern: true }, `${place.name}:many:5`);
    assert.deepEqual(matching, { from: `${place.name}:many:5` });
  },

  async '@nestjs/microservices'(place) {
    const server = new ServerRedis(place.options);
    place.atEnd(() => server.close());
    server.addHandler(`${place.name}:sum`, async (numbers) =>
      numbers.reduce((sum, number) => sum + number, 0),
    );
    const noted = new Promise((resolve) => {
      server.addHandler(`${place.name}:note`, async (text) => resolve(text), true);
    });
    await new Promise((resolve, reject) => server.listen((error) => (error ? reject(error) : resolve())));
    const client = new ClientRedis(place.options);
    place.atEnd(() => client.close());
    await client.connect();
    assert.equal(await firstValueFrom(client.send(`${place.name}:sum`, [1, 2, 3])), 6);
    await firstValueFrom(client.emit(`${place.name}:note`, 'read'), { defaultValue: undefined });
    assert.equal(await noted, 'read');
  },
};
