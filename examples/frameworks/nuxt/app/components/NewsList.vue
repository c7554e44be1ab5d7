<script setup>
import { useChannel } from 'halod/vue';

const { messages, status, publish } = useChannel('news', { last: 10 });
</script>

<template>
  <p>{{ status }}</p>
  <button type="button" @click="publish({ text: 'hello' })">Say hello</button>
  <ul>
    <li v-for="message in messages" :key="message.id">{{ message.data.text }}</li>
  </ul>
</template>
