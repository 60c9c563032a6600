<?php
// Predis, as docs/start/failover.md shows it. The arguments are the Sentinels, and each line of the input is a command.
require 'Predis/autoload.php';

$sentinels = array_slice($argv, 1);
$client = new Predis\Client($sentinels, [
    'replication' => 'sentinel',
    'service' => 'mymaster',
    'parameters' => ['username' => 'app', 'password' => 'secret'],
]);

while (($line = fgets(STDIN)) !== false) {
    $words = explode(' ', trim($line));
    $reply = $client->{$words[0]}(...array_slice($words, 1));
    echo trim($line), " = $reply at {$client->getConnection()->getCurrent()}\n";
}
