<?xml version="1.0" encoding="UTF-8"?>
<!--
  Lists the jars of one Kafka release, so that Maven can copy them to a folder (see KafkaRelease::prepare in
  e2e/src/testbed/release.rs). All versions are pinned here or by the Kafka release. Maven compiles nothing.

  mvn -f e2e/java/pom.xml -Pkafka-4 -Dkafka.version=4.4.0 dependency:copy-dependencies
-->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>dev.kraftlet</groupId>
  <artifactId>kraftlet-e2e-kafka</artifactId>
  <version>1</version>
  <packaging>pom</packaging>

  <properties>
    <kafka.version>4.4.0</kafka.version>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
  </properties>

  <dependencies>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>kafka_2.13</artifactId>
      <version>${kafka.version}</version>
    </dependency>
  </dependencies>

  <!-- Kafka's pom has no slf4j binding; the release archive adds one. Each profile adds the same binding as the archive. -->
  <profiles>
    <profile>
      <id>kafka-3</id>
      <dependencies>
        <dependency>
          <groupId>org.slf4j</groupId>
          <artifactId>slf4j-reload4j</artifactId>
          <version>1.7.36</version>
        </dependency>
      </dependencies>
    </profile>
    <profile>
      <id>kafka-4</id>
      <dependencyManagement>
        <dependencies>
          <!-- Pins one log4j version for all 4.x. Otherwise the versions of the binding and of Kafka's log4j-core may differ. -->
          <dependency>
            <groupId>org.apache.logging.log4j</groupId>
            <artifactId>log4j-api</artifactId>
            <version>2.25.4</version>
          </dependency>
          <dependency>
            <groupId>org.apache.logging.log4j</groupId>
            <artifactId>log4j-core</artifactId>
            <version>2.25.4</version>
          </dependency>
        </dependencies>
      </dependencyManagement>
      <dependencies>
        <dependency>
          <groupId>org.apache.logging.log4j</groupId>
          <artifactId>log4j-slf4j-impl</artifactId>
          <version>2.25.4</version>
        </dependency>
      </dependencies>
    </profile>
  </profiles>

  <build>
    <plugins>
      <plugin>
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-dependency-plugin</artifactId>
        <version>3.11.0</version>
      </plugin>
    </plugins>
  </build>
</project>
