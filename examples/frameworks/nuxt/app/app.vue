<script setup>
import { HalodProvider } from 'halod/vue';
</script>

<template>
  <HalodProvider><NewsList /></HalodProvider>
</template>
