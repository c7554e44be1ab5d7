import type { Authenticate, OnPublish } from 'halod';

// This example believes a cookie. A real app checks its session here.
export const authenticate: Authenticate = (request) => {
  const user = request.headers.cookie?.match(/\buser=(\w+)/)?.[1];
  return { user: user ?? 'guest' };
};

export const onPublish: OnPublish = (who, _channel, data) => ({ text: `${who.user} says ${data.text}` });
